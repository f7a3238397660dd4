package routes

import (
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// tables are the rows that the feed has seen last. What has changed is found
// by looking only where the state is another one than it was: it costs the same
// with 100 routes and with 100,000.
type tables struct {
	routes       state.Seen[cf.Route]
	destinations state.Seen[cf.Destination]
	bindings     state.Seen[cf.ServiceBinding]
	domains      state.Seen[cf.Domain]
	apps         state.Seen[cf.App]
	processes    state.Seen[cf.Process]
	deployments  state.Seen[cf.Deployment]
}

// watch makes a watch wake up when anything that the feed reads changes.
func watch(v *state.View) {
	v.RouteRows("")
	v.DestinationRows("")
	v.BindingRows("")
	v.DomainRows("")
	v.AppRows("")
	v.ProcessRows("")
	v.DeploymentRows("")
}

// readState takes in what the state says of routes. The view must not be one
// that is watched: the rows that are looked up would be watched each.
func (f *Feed) readState(v *state.View) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if v.Index() < f.index {
		return // somebody has shown us a newer one
	}
	f.index = v.Index()
	for guid := range f.tables.next(v) {
		f.refresh(v, guid)
	}
	f.publish()
}

// next returns the GUIDs of the routes that may be others than they were.
func (t *tables) next(v *state.View) map[string]struct{} {
	out := map[string]struct{}{}
	t.routes.Next(v.RouteRows, func(r *cf.Route) string { return r.GUID }, func(was, is *cf.Route) {
		out[state.Either(was, is).GUID] = struct{}{}
	})
	t.destinations.Next(v.DestinationRows, func(d *cf.Destination) string { return d.GUID }, func(was, is *cf.Destination) {
		out[state.Either(was, is).RouteGUID] = struct{}{}
	})
	t.bindings.Next(v.BindingRows, func(b *cf.ServiceBinding) string { return b.GUID }, func(was, is *cf.ServiceBinding) {
		out[state.Either(was, is).ServiceInstanceGUID] = struct{}{} // a harbor service has a route with its GUID
	})
	renamed := map[string]struct{}{}
	t.domains.Next(v.DomainRows, func(d *cf.Domain) string { return d.GUID }, func(was, is *cf.Domain) {
		if was == nil || is == nil || was.Name != is.Name {
			renamed[state.Either(was, is).GUID] = struct{}{}
		}
	})
	if len(renamed) > 0 {
		for r := range v.RouteRows("").All {
			if _, ok := renamed[r.DomainGUID]; ok {
				out[r.GUID] = struct{}{}
			}
		}
	}
	ofApp := func(guid string) {
		for _, d := range append(v.DestinationsOfApp(guid), v.BoundPortsOfApp(guid)...) {
			out[d.RouteGUID] = struct{}{}
		}
	}
	t.apps.Next(v.AppRows, func(a *cf.App) string { return a.GUID }, func(was, is *cf.App) {
		if was != nil && (is == nil || was.Name != is.Name || was.State != is.State) {
			ofApp(was.GUID) // a new one has no routes yet, or its destinations are new too
		}
	})
	t.processes.Next(v.ProcessRows, func(p *cf.Process) string { return p.GUID }, func(was, is *cf.Process) {
		if was == nil || is == nil || was.Version != is.Version || (was.Instances > 0) != (is.Instances > 0) {
			ofApp(state.Either(was, is).AppGUID)
		}
	})
	t.deployments.Next(v.DeploymentRows, func(d *cf.Deployment) string { return d.GUID }, func(was, is *cf.Deployment) {
		if was == nil || is == nil || was.Status != is.Status {
			ofApp(state.Either(was, is).AppGUID)
		}
	})
	return out
}
