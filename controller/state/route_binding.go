package state

import (
	"net/http"
	"slices"
	"time"

	"github.com/stackato/stackato/controller/cf"
)

var routeBindings = newTable[cf.RouteBinding]("cf_route_bindings", byGUID(),
	by("route", "RouteGUID"), by("instance", "ServiceInstanceGUID"))

// RouteBinding returns one binding of a route service.
func (v *View) RouteBinding(guid string) (cf.RouteBinding, bool) {
	return routeBindings.get(v, "id", guid)
}

// RouteBindings returns all bindings of route services, in no useful order.
func (v *View) RouteBindings() []cf.RouteBinding { return routeBindings.list(v, "id") }

// RouteBindingOfRoute returns the binding of a route; there is at most one.
func (v *View) RouteBindingOfRoute(guid string) (cf.RouteBinding, bool) {
	return routeBindings.get(v, "route", guid)
}

// RouteOfBinding returns the URL of the route that is bound.
func (v *View) RouteOfBinding(b cf.RouteBinding) string {
	r, _ := v.Route(b.RouteGUID)
	d, _ := v.Domain(r.DomainGUID)
	return r.URL(d.Name)
}

var errRouteBound = &cf.Error{
	Status: http.StatusUnprocessableEntity, Code: 130008, Title: "CF-ServiceInstanceAlreadyBoundToSameRoute",
	Detail: "The route and service instance are already bound.",
}

// CreateRouteBinding binds a user-provided route service to a route of its space.
var CreateRouteBinding = noResult(newAudited("cf.route_binding.create", 1, func(tx *Tx, in cf.RouteBinding) (none, error) {
	i, ok := serviceInstances.get(tx, "id", in.ServiceInstanceGUID)
	if !ok {
		return none{}, cf.ErrUnprocessable.With("The service instance could not be found: %s", in.ServiceInstanceGUID)
	}
	if i.RouteServiceURL == "" {
		return none{}, cf.ErrUnprocessable.With("This service instance does not support route binding: it has no route service URL (cf uups %s -r URL)", i.Name)
	}
	return none{}, addRouteBinding(tx, i, in)
}))

// addManagedRouteBinding adds the row of a binding that a broker shall make; it returns the instance's plan.
func addManagedRouteBinding(tx *Tx, b cf.RouteBinding) (planGUID string, err error) {
	i, p, err := bindableInstance(tx, b.ServiceInstanceGUID)
	if err != nil {
		return "", err
	}
	if o, _ := serviceOfferings.get(tx, "id", p.OfferingGUID); !slices.Contains(o.Requires, "route_forwarding") {
		return "", cf.ErrUnprocessable.With("This service instance does not support route binding: %s is no route service", o.Name)
	}
	return p.GUID, addRouteBinding(tx, i, b)
}

func addRouteBinding(tx *Tx, i cf.ServiceInstance, in cf.RouteBinding) error {
	r, ok := routes.get(tx, "id", in.RouteGUID)
	if !ok {
		return cf.ErrUnprocessable.With("The route could not be found: %s", in.RouteGUID)
	}
	if r.SpaceGUID != i.SpaceGUID {
		return cf.ErrUnprocessable.With("The service instance and the route are in different spaces")
	}
	if b, bound := routeBindings.get(tx, "route", r.GUID); bound && !forgotten(tx, b.GUID) {
		if b.ServiceInstanceGUID == i.GUID {
			return errRouteBound
		}
		return cf.ErrUnprocessable.With("A route may only be bound to a single service instance")
	}
	routeBindings.put(tx, in)
	return nil
}

// removeBindingOfRoute removes the binding of a route that is deleted. If a broker made it, its operation
// becomes an orphan: the broker is asked to unbind until it has, and the route does not wait for that.
func removeBindingOfRoute(tx *Tx, route string) {
	b, found := routeBindings.get(tx, "route", route)
	if !found {
		return
	}
	routeBindings.remove(tx, "id", b.GUID)
	op, managed := serviceOperations.get(tx, "id", b.GUID)
	if !managed {
		return
	}
	finishJob(tx, jobEnd{GUID: op.ID, Errors: []cf.Error{*cf.ErrUnprocessable.With("The route was deleted meanwhile.")}, At: op.UpdatedAt})
	op.ID += "-orphan" // a late answer to the earlier request must not end it
	op.State, op.Open, op.Parameters, op.Token, op.Polling = cf.OperationFailed, "open", nil, "", false
	serviceOperations.put(tx, op)
}

// RouteBindingUpdate changes a binding's metadata.
type RouteBindingUpdate struct {
	GUID     string           `json:"guid"`
	Metadata cf.MetadataPatch `json:"metadata,omitzero"`
	At       time.Time        `json:"at"`
}

// UpdateRouteBinding changes a binding's metadata and returns it.
var UpdateRouteBinding = newAudited("cf.route_binding.update", 1, func(tx *Tx, in RouteBindingUpdate) (cf.RouteBinding, error) {
	b, ok := routeBindings.get(tx, "id", in.GUID)
	if !ok {
		return b, cf.ErrNotFound.With("Service route binding not found")
	}
	if err := tx.patch(&b.Metadata, in.Metadata); err != nil {
		return b, err
	}
	b.UpdatedAt = in.At
	routeBindings.put(tx, b)
	return b, nil
})

// DeleteRouteBinding removes the binding of a user-provided route service.
var DeleteRouteBinding = noResult(newAudited("cf.route_binding.delete", 1, func(tx *Tx, in Target) (none, error) {
	if routeBindings.remove(tx, "id", in.GUID) == 0 {
		return none{}, cf.ErrNotFound.With("Service route binding not found")
	}
	return none{}, nil
}))
