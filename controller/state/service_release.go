package state

import (
	"context"
	"errors"
	"time"

	"github.com/stackato/stackato/controller/cf"
)

// Brokered is something that a broker keeps: a managed service instance or a
// binding of one.
type Brokered struct{ Of, GUID string }

// mostBrokered is how many of them are removed at a time.
const mostBrokered = 100

// BrokeredOfInstance returns the bindings of a managed service instance.
func (v *View) BrokeredOfInstance(guid string) []Brokered {
	var out []Brokered
	for b := range serviceBindings.refs(v, "instance", guid) {
		out = append(out, Brokered{cf.OfBinding, b.GUID})
	}
	for b := range routeBindings.refs(v, "instance", guid) {
		out = append(out, Brokered{cf.OfBinding, b.GUID})
	}
	return out[:min(len(out), mostBrokered)]
}

// BrokeredOfShare returns the bindings of a space's apps to an instance that is shared with it.
func (v *View) BrokeredOfShare(instance, space string) (out []Brokered) {
	for b := range serviceBindings.refs(v, "instance", instance) {
		if a, _ := v.App(b.AppGUID); a.SpaceGUID == space {
			out = append(out, Brokered{cf.OfBinding, b.GUID})
		}
	}
	return out
}

// BrokeredOfApp returns the app's bindings to managed service instances.
func (v *View) BrokeredOfApp(guid string) []Brokered { return brokeredOfApp(v, guid, "") }

// brokeredOfApp leaves out bindings to instances of one space.
func brokeredOfApp(r reader, guid, except string) (out []Brokered) {
	for b := range serviceBindings.refs(r, "app", guid) {
		if i, _ := serviceInstances.get(r, "id", b.ServiceInstanceGUID); i.Managed() && i.SpaceGUID != except {
			out = append(out, Brokered{cf.OfBinding, b.GUID})
		}
	}
	return out
}

// BrokeredOfSpace returns the managed service instances of a space, and what
// binds its apps to those of others.
func (v *View) BrokeredOfSpace(guid string) []Brokered { return brokeredOfSpace(v, guid) }

func brokeredOfSpace(r reader, guid string) (out []Brokered) {
	for i := range serviceInstances.refs(r, "space", guid) {
		if i.Managed() {
			out = append(out, Brokered{cf.OfInstance, i.GUID})
		}
	}
	if serviceInstances.has(r, "shared", guid) {
		for a := range apps.refs(r, "space", guid) {
			out = append(out, brokeredOfApp(r, a.GUID, guid)...)
		}
	}
	return out[:min(len(out), mostBrokered)]
}

// BrokeredOfOrganization is BrokeredOfSpace for all spaces of an organization.
func (v *View) BrokeredOfOrganization(guid string) (out []Brokered) {
	for s := range spaces.refs(v, "org", guid) {
		out = append(out, brokeredOfSpace(v, s.GUID)...)
	}
	return out[:min(len(out), mostBrokered)]
}

// Releasing reports whether brokers work on all of what is in the way already.
func (v *View) Releasing(what []Brokered) bool {
	for _, b := range what {
		if op, _ := v.ServiceOperation(b.GUID); !underWay(op) {
			return false
		}
	}
	return len(what) > 0
}

// underWay reports whether there is something to wait for before a deletion.
func underWay(op cf.ServiceOperation) bool {
	return op.State == cf.OperationInProgress && op.Type != cf.OperationCreate
}

// Release begins to remove what brokers keep for something that shall be
// deleted since a time. It fails with what is in the way if one of them could not
// be removed since then. newID makes the operations' ids.
func (s *Store) Release(ctx context.Context, what []Brokered, since time.Time, newID func() string, at time.Time) error {
	v := s.Local()
	for _, b := range what {
		op, _ := v.ServiceOperation(b.GUID)
		if underWay(op) {
			continue
		}
		if op.Type == cf.OperationDelete && op.State == cf.OperationFailed && !op.CreatedAt.Before(since) {
			return cf.ErrUnprocessable.With("%s could not be removed: %s", v.nameOf(b), op.Description)
		}
		err := BeginServiceOperation.Do(ctx, s, ServiceStart{Operation: cf.ServiceOperation{
			Resource: cf.Resource{GUID: b.GUID, CreatedAt: at, UpdatedAt: at}, ID: newID(), Of: b.Of, Type: cf.OperationDelete, UserGUID: op.UserGUID,
		}})
		var refused *cf.Error
		if errors.As(err, &refused) && (refused.Status == 404 || refused.Status == 409) {
			continue // somebody else was faster
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *View) nameOf(what Brokered) string {
	i, bound := instanceOfBinding(v, what.GUID)
	if !bound {
		i, _ = v.ServiceInstance(what.GUID)
		return "The service instance " + i.Name
	}
	if b, found := v.RouteBinding(what.GUID); found {
		return "The binding of the route " + v.RouteOfBinding(b) + " to the service instance " + i.Name
	}
	b, _ := v.ServiceBinding(what.GUID)
	if b.Type == cf.BindingKey {
		return "The key " + b.Name + " of the service instance " + i.Name
	}
	a, _ := v.App(b.AppGUID)
	return "The binding of the app " + a.Name + " to the service instance " + i.Name
}
