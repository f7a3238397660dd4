package api

import (
	"cmp"
	"encoding/json"

	"github.com/stackato/stackato/controller/auth"
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

func (a *API) routeBindingRoutes() []route {
	return []route{
		{"POST", "/v3/service_route_bindings", auth.ServiceBind, "Bind a route service to a route (job if it is managed). Requests are not sent through it yet.", placed(createRouteBinding)},
		{"GET", "/v3/service_route_bindings", auth.ServiceRead, "List bindings of route services.", each(listRouteBindings)},
		{"GET", "/v3/service_route_bindings/{guid}", auth.ServiceRead, "Show a binding of a route service.", with((*request).routeBinding, getRouteBinding)},
		{"PATCH", "/v3/service_route_bindings/{guid}", auth.ServiceWrite, "Change a binding's metadata.", with((*request).routeBinding, updateRouteBinding)},
		{"DELETE", "/v3/service_route_bindings/{guid}", auth.ServiceBind, "Unbind a route service (job if it is managed).", with((*request).routeBinding, deleteRouteBinding)},
		{"GET", "/v3/service_route_bindings/{guid}/parameters", auth.ServiceSecrets, "Show the parameters of a binding, if its broker tells them.", with((*request).routeBinding, getRouteBindingParameters)},
	}
}

type routeBindingJSON struct {
	head
	RouteServiceURL string              `json:"route_service_url"`
	LastOperation   lastOperationJSON   `json:"last_operation"`
	Relationships   map[string]relation `json:"relationships"`
	Metadata        metadata            `json:"metadata"`
	Links           links               `json:"links"`
}

func presentRouteBinding(r *request, b cf.RouteBinding) any {
	i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
	return routeBindingJSON{
		head: headOf(b.Resource), RouteServiceURL: state.HideLogin(cmp.Or(b.RouteServiceURL, i.RouteServiceURL)), LastOperation: r.operationOf(b.Resource), Metadata: metadataOf(b.Metadata),
		Relationships: map[string]relation{"service_instance": toOne(b.ServiceInstanceGUID), "route": toOne(b.RouteGUID)},
		Links: links{
			"self":             {Href: r.link("/v3/service_route_bindings/", b.GUID)},
			"service_instance": {Href: r.link("/v3/service_instances/", b.ServiceInstanceGUID)},
			"route":            {Href: r.link("/v3/routes/", b.RouteGUID)},
		},
	}
}

// spaceOfRouteBinding is the space of the route.
func (r *request) spaceOfRouteBinding(b *cf.RouteBinding) string {
	rt, _ := r.view.Route(b.RouteGUID)
	return rt.SpaceGUID
}

func listRouteBindings(r *request) (response, error) {
	may := r.spacesWith(r.action)
	return listing[cf.RouteBinding]{
		resource: func(b *cf.RouteBinding) cf.Resource { return b.Resource },
		metadata: func(b *cf.RouteBinding) cf.Metadata { return b.Metadata },
		filters: map[string]func(*cf.RouteBinding) string{
			"route_guids":            func(b *cf.RouteBinding) string { return b.RouteGUID },
			"service_instance_guids": func(b *cf.RouteBinding) string { return b.ServiceInstanceGUID },
			"service_instance_names": func(b *cf.RouteBinding) string {
				i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
				return i.Name
			},
		},
		includes: []string{"route", "service_instance"},
		included: includedOfRouteBindings,
		present:  presentRouteBinding,
	}.serve(r, where(r.view.RouteBindings(), func(b *cf.RouteBinding) bool { return may(r.spaceOfRouteBinding(b)) }))
}

func includedOfRouteBindings(r *request, what map[string]bool, rows []cf.RouteBinding) map[string]any {
	routes, instances := []any{}, []any{}
	seen := map[string]bool{}
	for _, b := range rows {
		if rt, found := r.view.Route(b.RouteGUID); found { // each has one binding
			routes = append(routes, presentRoute(r, rt))
		}
		if i, found := r.view.ServiceInstance(b.ServiceInstanceGUID); found && !seen[i.GUID] {
			seen[i.GUID] = true
			instances = append(instances, presentServiceInstance(r, i))
		}
	}
	out := map[string]any{}
	if what["route"] {
		out["routes"] = routes
	}
	if what["service_instance"] {
		out["service_instances"] = instances
	}
	return out
}

// routeBinding is a binding, if the user may do action with it.
func (r *request) routeBinding(guid string, action auth.Action) (cf.RouteBinding, error) {
	b, found := r.view.RouteBinding(guid)
	if !found {
		return b, cf.ErrNotFound.With("Service route binding not found")
	}
	return b, r.inSpace(r.spaceOfRouteBinding(&b), auth.ServiceRead, action, "Service route binding")
}

func getRouteBinding(r *request, b cf.RouteBinding) (response, error) {
	return ok(presentRouteBinding(r, b))
}

func createRouteBinding(r *request) (response, error) {
	var body struct {
		Relationships struct {
			Route           *relation `json:"route"`
			ServiceInstance *relation `json:"service_instance"`
		} `json:"relationships"`
		Parameters *json.RawMessage `json:"parameters"`
		Metadata   *metadataBody    `json:"metadata"`
	}
	if err := r.decode(&body); err != nil {
		return response{}, err
	}
	instance, rt := body.Relationships.ServiceInstance.guid(), body.Relationships.Route.guid()
	i, found := r.view.ServiceInstance(instance)
	if !found || !r.spaceNamed(i.SpaceGUID, auth.ServiceRead) {
		return response{}, cf.ErrUnprocessable.With("The service instance could not be found: %s", cut(instance))
	}
	if err := r.inSpace(i.SpaceGUID, auth.ServiceRead, r.action, "Service instance"); err != nil {
		return response{}, err
	}
	if route, found := r.view.Route(rt); !found || !r.seesRoute()(&route) {
		return response{}, cf.ErrUnprocessable.With("The route could not be found: %s", cut(rt))
	}
	meta, err := body.Metadata.fresh()
	if err != nil {
		return response{}, err
	}
	b := cf.RouteBinding{Resource: r.resource(), Metadata: meta, RouteGUID: rt, ServiceInstanceGUID: i.GUID}
	r.warn("Requests are not sent through route services yet: they reach the app directly.")
	return r.bindRoute(i, b, body.Parameters)
}

func (r *request) bindRoute(i cf.ServiceInstance, b cf.RouteBinding, parameters *json.RawMessage) (_ response, err error) {
	if i.Managed() {
		start := state.ServiceStart{RouteBinding: &b}
		p, _ := r.view.ServicePlan(i.PlanGUID)
		if start.Operation.Parameters, err = r.sealParameters(b.GUID, p.Schemas.Bind, parameters); err != nil {
			return response{}, err
		}
		return r.operate(r.routeBindingEvent("start_create", b), cf.OfBinding, cf.OperationCreate, b.GUID, start)
	}
	if err := noParameters(parameters); err != nil {
		return response{}, err
	}
	if err := state.CreateRouteBinding.Do(state.WithEvent(r.Context(), r.routeBindingEvent("create", b)), r.store(), b); err != nil {
		return response{}, err
	}
	return created(presentRouteBinding(r, b))
}

func updateRouteBinding(r *request, b cf.RouteBinding) (response, error) {
	meta, err := r.metadataOnly()
	if err != nil {
		return response{}, err
	}
	ctx := state.WithEvent(r.Context(), r.routeBindingEvent("update", b))
	if b, err = state.UpdateRouteBinding.Do(ctx, r.store(), state.RouteBindingUpdate{GUID: b.GUID, Metadata: meta, At: r.now}); err != nil {
		return response{}, err
	}
	return ok(presentRouteBinding(r, b))
}

func deleteRouteBinding(r *request, b cf.RouteBinding) (response, error) {
	if i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID); i.Managed() {
		return r.operate(r.routeBindingEvent("start_delete", b), cf.OfBinding, cf.OperationDelete, b.GUID, state.ServiceStart{})
	}
	ctx := state.WithEvent(r.Context(), r.routeBindingEvent("delete", b))
	if err := state.DeleteRouteBinding.Do(ctx, r.store(), state.Target{GUID: b.GUID, At: r.now}); err != nil {
		return response{}, err
	}
	return noContent()
}

func getRouteBindingParameters(r *request, b cf.RouteBinding) (response, error) {
	i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
	return r.askBroker(i, b.GUID)
}

func (r *request) routeBindingEvent(change string, b cf.RouteBinding) cf.AuditEvent {
	return r.event("audit.service_route_binding."+change, cf.EventParty{GUID: b.GUID, Type: "service_route_binding"}, r.spaceOfRouteBinding(&b),
		map[string]any{"route_guid": b.RouteGUID, "service_instance_guid": b.ServiceInstanceGUID})
}
