package routes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/wire/instance"
	"github.com/stackato/stackato/wire/routing"
)

// entry is one route: where it leads, and what is sent to routers.
type entry struct {
	created time.Time
	places  []place
	route   routing.Route
}

// place is a destination of a route.
type place struct {
	app, name, process, protocol string
	port                         int  // in the container
	stopped                      bool // nothing is meant to run there
	// version is what runs there; in a deployment others do, too, and next is the
	// new one, which clients know by the GUID of the deployment.
	version, next, deployment string
}

// serves reports whether requests go to an instance. One of an app that has been
// stopped, or of a version that has been replaced, may be there for seconds until
// the scheduler has ended it. Without a version there is nothing to judge an instance by.
func (p place) serves(s instance.Status) bool {
	return (!p.stopped || p.version == "") && s.Ready && s.State == instance.Running && s.ProcessType == p.process && s.AddressOf(p.port) != "" &&
		(s.Version == p.version || p.deployment != "")
}

// lookUp makes the entry of a route, without backends; nil if there is none.
func lookUp(v *state.View, guid string) *entry {
	r, ok := v.Route(guid)
	if !ok {
		return nil
	}
	d, ok := v.Domain(r.DomainGUID)
	if !ok {
		return nil
	}
	e := &entry{created: r.CreatedAt, route: routing.Route{
		Key: keyOf(r, d), GUID: guid, Balancing: routing.Balancing(r.Balancing),
	}}
	for _, d := range append(v.DestinationsOfRoute(guid), v.BoundToRoute(guid)...) {
		if a, ok := v.App(d.AppGUID); ok {
			p, _ := v.ProcessByType(a.GUID, d.ProcessType)
			to := place{
				app: a.GUID, name: a.Name, process: d.ProcessType, protocol: d.Protocol, port: cmp.Or(d.Port, instance.ContainerPort), version: p.Version,
				stopped: p.Instances == 0 || a.State != cf.AppStarted,
			}
			if d, active := v.ActiveDeployment(a.GUID); active {
				to.next, to.deployment = d.NewVersion, d.GUID
			}
			e.places = append(e.places, to)
		}
	}
	slices.SortFunc(e.places, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.app, b.app), cmp.Compare(a.process, b.process), cmp.Compare(a.port, b.port), cmp.Compare(a.protocol, b.protocol))
	})
	e.places = slices.Compact(e.places)
	if len(e.places) > 0 {
		e.route.AppGUID = e.places[0].app
	}
	return e
}

// keyOf is where routers look for a route. They compare paths without regard
// to case, as Cloud Foundry's do.
func keyOf(r cf.Route, d cf.Domain) routing.Key {
	if r.Port > 0 {
		return routing.PortKey(r.Port)
	}
	return routing.Key{
		Host: strings.ToLower(strings.TrimPrefix(r.Host+"."+d.Name, ".")),
		Path: strings.ToLower(strings.TrimRight(r.Path, "/")),
	}
}

// same reports whether both are at one address and lead to the same places in
// the same way.
func (e *entry) same(o *entry) bool {
	return e.route.Key == o.route.Key && e.route.Balancing == o.route.Balancing && slices.Equal(e.places, o.places)
}

// older orders routes that claim one address: the oldest has it.
func older(a, b *entry) int {
	return cmp.Or(a.created.Compare(b.created), cmp.Compare(a.route.GUID, b.route.GUID))
}

// refresh looks at a route again; mu is held.
func (f *Feed) refresh(v *state.View, guid string) {
	have, want := f.routes[guid], lookUp(v, guid)
	if have != nil && want != nil && have.same(want) {
		return
	}
	if have != nil {
		f.remove(have)
	}
	if want != nil {
		want.route.Backends, want.route.Stopped = f.backends(want), f.stopped(want)
		f.add(want)
	}
}

func (f *Feed) add(e *entry) {
	key := e.route.Key
	f.routes[e.route.GUID] = e
	claims := append(f.claims[key], e)
	slices.SortFunc(claims, older)
	f.claims[key] = claims
	for _, p := range e.places {
		set := f.byApp[p.app]
		if set == nil {
			set = map[*entry]struct{}{}
			f.byApp[p.app] = set
		}
		set[e] = struct{}{}
	}
	f.changed(key)
}

func (f *Feed) remove(e *entry) {
	key := e.route.Key
	delete(f.routes, e.route.GUID)
	claims := slices.DeleteFunc(f.claims[key], func(o *entry) bool { return o == e })
	if f.claims[key] = claims; len(claims) == 0 {
		delete(f.claims, key)
	}
	for _, p := range e.places {
		delete(f.byApp[p.app], e)
		if len(f.byApp[p.app]) == 0 {
			delete(f.byApp, p.app)
		}
	}
	f.changed(key)
}

// readInstances looks at the apps again whose instances have changed.
func (f *Feed) readInstances() {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Taken under mu: whoever has waited for it knows that nothing which was
	// told before is still on its way.
	for app := range f.instances.Take() {
		for e := range f.byApp[app] {
			next, stopped := f.backends(e), f.stopped(e)
			if slices.Equal(next, e.route.Backends) && stopped == e.route.Stopped {
				continue
			}
			e.route.Backends, e.route.Stopped = next, stopped // never changed in place: it may be on its way to a router
			f.changed(e.route.Key)
		}
	}
	f.publish()
}

// stopped reports whether a route leads nowhere on purpose: nothing is meant to run
// there, or what runs says that it is not ready.
func (f *Feed) stopped(e *entry) bool {
	return !slices.ContainsFunc(e.places, func(p place) bool { return !p.stopped && !f.unready(p) })
}

// unready reports whether instances run and no one is ready.
func (f *Feed) unready(p place) bool {
	runs := false
	for _, s := range f.cfg.Instances.OfApp(p.app) {
		if s.ProcessType == p.process && s.State == instance.Running {
			if s.Ready {
				return false
			}
			runs = true
		}
	}
	return runs
}

// backends lists the ready instances behind a route.
func (f *Feed) backends(e *entry) []routing.Backend {
	out := []routing.Backend{}
	for _, p := range e.places {
		for _, s := range f.cfg.Instances.OfApp(p.app) {
			if !p.serves(s) {
				continue
			}
			process := s.ProcessGUID
			if p.deployment != "" && s.Version == p.next && p.process == cf.ProcessWeb {
				process = p.deployment
			}
			out = append(out, routing.Backend{
				Address: s.AddressOf(p.port), AllocID: s.AllocID, InstanceGUID: s.InstanceGUID, AppGUID: p.app, AppName: p.name, Process: p.process, ProcessGUID: process,
				Index: s.Index, Node: s.Node, Protocol: p.protocol, Started: s.StartedAt(),
			})
		}
	}
	return out
}
