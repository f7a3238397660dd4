package api

import (
	"encoding/json"
	"iter"
	"slices"

	"github.com/stackato/stackato/controller/auth"
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

func (a *API) serviceBindingRoutes() []route {
	return []route{
		{"POST", "/v3/service_credential_bindings", auth.ServiceBind, "Bind an app to a service instance, or make a key (job if it is managed).", placed(createServiceBinding)},
		{"GET", "/v3/service_credential_bindings", auth.ServiceRead, "List bindings.", each(listServiceBindings)},
		{"GET", "/v3/service_credential_bindings/{guid}", auth.ServiceRead, "Show a binding.", with((*request).binding, getServiceBinding)},
		{"PATCH", "/v3/service_credential_bindings/{guid}", auth.ServiceBind, "Change a binding's metadata.", with((*request).binding, updateServiceBinding)},
		{"DELETE", "/v3/service_credential_bindings/{guid}", auth.ServiceBind, "Unbind (job if the service instance is managed).", with((*request).binding, deleteServiceBinding)},
		{"GET", "/v3/service_credential_bindings/{guid}/details", auth.ServiceSecrets, "Show a binding's credentials.", with((*request).binding, getServiceBindingDetails)},
		{"GET", "/v3/service_credential_bindings/{guid}/parameters", auth.ServiceSecrets, "Show the parameters of a binding, if its broker tells them.", with((*request).binding, getServiceBindingParameters)},
	}
}

type bindingJSON struct {
	head
	Name          *string             `json:"name"`
	Type          string              `json:"type"`
	LastOperation lastOperationJSON   `json:"last_operation"`
	Relationships map[string]relation `json:"relationships"`
	Metadata      metadata            `json:"metadata"`
	Links         links               `json:"links"`
}

func presentBinding(r *request, b cf.ServiceBinding) any {
	self := r.link("/v3/service_credential_bindings/", b.GUID)
	last := r.operationOf(b.Resource)
	if last.State == cf.OperationSucceeded {
		last.Description = "" // cf service has a column for it
	}
	out := bindingJSON{
		head: headOf(b.Resource), Name: orNull(b.Name), Type: b.Type, LastOperation: last, Metadata: metadataOf(b.Metadata),
		Relationships: map[string]relation{"app": toOne(b.AppGUID), "service_instance": toOne(b.ServiceInstanceGUID)},
		Links: links{
			"self": {Href: self}, "details": {Href: self + "/details"},
			"app":              {Href: r.link("/v3/apps/", b.AppGUID)},
			"service_instance": {Href: r.link("/v3/service_instances/", b.ServiceInstanceGUID)},
		},
	}
	if b.AppGUID == "" {
		delete(out.Relationships, "app")
		delete(out.Links, "app")
	}
	return out
}

// spaceOfBinding is the space of the app, or that of a key's service instance.
func (r *request) spaceOfBinding(b *cf.ServiceBinding) string {
	if a, found := r.view.App(b.AppGUID); found {
		return a.SpaceGUID
	}
	i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
	return i.SpaceGUID
}

func listServiceBindings(r *request) (response, error) {
	plan := func(b *cf.ServiceBinding) cf.ServicePlan {
		i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
		p, _ := r.view.ServicePlan(i.PlanGUID)
		return p
	}
	return listing[cf.ServiceBinding]{
		resource: func(b *cf.ServiceBinding) cf.Resource { return b.Resource },
		metadata: func(b *cf.ServiceBinding) cf.Metadata { return b.Metadata },
		filters: map[string]func(*cf.ServiceBinding) string{
			"type":                   func(b *cf.ServiceBinding) string { return b.Type },
			"names":                  func(b *cf.ServiceBinding) string { return b.Name },
			"app_guids":              func(b *cf.ServiceBinding) string { return b.AppGUID },
			"app_names":              func(b *cf.ServiceBinding) string { a, _ := r.view.App(b.AppGUID); return a.Name },
			"service_instance_guids": func(b *cf.ServiceBinding) string { return b.ServiceInstanceGUID },
			"service_instance_names": func(b *cf.ServiceBinding) string {
				i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
				return i.Name
			},
			"service_plan_guids":     func(b *cf.ServiceBinding) string { return plan(b).GUID },
			"service_plan_names":     func(b *cf.ServiceBinding) string { return plan(b).Name },
			"service_offering_guids": func(b *cf.ServiceBinding) string { return plan(b).OfferingGUID },
			"service_offering_names": func(b *cf.ServiceBinding) string {
				o, _ := r.view.ServiceOffering(plan(b).OfferingGUID)
				return o.Name
			},
		},
		anyCase:  []string{"app_names", "service_instance_names"},
		includes: []string{"app", "service_instance"},
		included: includedOfBindings,
		present:  presentBinding,
	}.serve(r, r.readableBindings())
}

func (r *request) readableBindings() iter.Seq[cf.ServiceBinding] {
	rows := ofEach(r, "app_guids", r.view.ServiceBindingsOfApp, func() []cf.ServiceBinding {
		return ofEach(r, "service_instance_guids", r.view.ServiceBindingsOfInstance, r.view.ServiceBindings)
	})
	may := r.spacesWith(r.action)
	return func(yield func(cf.ServiceBinding) bool) {
		for _, b := range rows {
			if may(r.spaceOfBinding(&b)) && !yield(b) {
				return
			}
		}
	}
}

func includedOfBindings(r *request, what map[string]bool, rows []cf.ServiceBinding) map[string]any {
	apps, instances := []any{}, []any{}
	seen := map[string]bool{}
	for _, b := range rows {
		if a, found := r.view.App(b.AppGUID); found && !seen[a.GUID] {
			seen[a.GUID] = true
			apps = append(apps, presentApp(r, a))
		}
		if i, found := r.view.ServiceInstance(b.ServiceInstanceGUID); found && !seen[i.GUID] {
			seen[i.GUID] = true
			instances = append(instances, presentServiceInstance(r, i))
		}
	}
	out := map[string]any{}
	if what["app"] {
		out["apps"] = apps
	}
	if what["service_instance"] {
		out["service_instances"] = instances
	}
	return out
}

// binding is a binding, if the user may do action with it.
func (r *request) binding(guid string, action auth.Action) (cf.ServiceBinding, error) {
	b, found := r.view.ServiceBinding(guid)
	if !found {
		return b, cf.ErrNotFound.With("Service credential binding not found")
	}
	return b, r.inSpace(r.spaceOfBinding(&b), auth.ServiceRead, action, "Service credential binding")
}

func getServiceBinding(r *request, b cf.ServiceBinding) (response, error) {
	return ok(presentBinding(r, b))
}

// bindingBody is the body of a new binding.
type bindingBody struct {
	Type          string           `json:"type"`
	Name          *string          `json:"name"`
	Parameters    *json.RawMessage `json:"parameters"`
	Strategy      string           `json:"strategy"`
	Relationships struct {
		App             *relation `json:"app"`
		ServiceInstance *relation `json:"service_instance"`
	} `json:"relationships"`
	Metadata *metadataBody `json:"metadata"`
}

func (b bindingBody) problems() problems {
	var p problems
	p.check(b.Type == cf.BindingApp || b.Type == cf.BindingKey, "Type must be one of 'app', 'key'")
	p.check(b.Name == nil || labelName.MatchString(*b.Name) && len(*b.Name) <= 255, "Name must be at most 255 letters, digits, '-', '_' or '.'")
	p.check(b.Strategy == "" || b.Strategy == "single", "Strategy must be 'single'")
	p.check(b.Relationships.ServiceInstance.guid() != "", "Relationships must include a service_instance")
	return p
}

func createServiceBinding(r *request) (response, error) {
	var body bindingBody
	if err := r.decode(&body); err != nil {
		return response{}, err
	}
	if err := body.problems().err(); err != nil {
		return response{}, err
	}
	instanceGUID, appGUID := body.Relationships.ServiceInstance.guid(), body.Relationships.App.guid()
	i, found := r.view.ServiceInstance(instanceGUID)
	missing := cf.ErrUnprocessable.With("The service instance could not be found: '%s'", instanceGUID)
	if !found {
		return response{}, missing
	}
	shared := body.Type == cf.BindingApp && slices.ContainsFunc(i.SharedSpaces, r.spacesWith(r.action))
	if err := r.inSpace(i.SpaceGUID, auth.ServiceRead, r.action, ""); err != nil && !shared {
		if cf.ErrNotFound.Is(err) {
			err = missing
		}
		return response{}, err
	}
	if i.Managed() {
		return r.createManagedBinding(i, body)
	}
	if body.Type == cf.BindingKey {
		return response{}, cf.ErrUnprocessable.With("Service credential bindings of type 'key' are not supported for user-provided service instances.")
	}
	if err := noParameters(body.Parameters); err != nil {
		return response{}, err
	}
	a, err := r.appNamed(appGUID, r.action, "App")
	if err != nil {
		return response{}, cf.ErrUnprocessable.With("The app could not be found: '%s'", appGUID)
	}
	meta, err := body.Metadata.fresh()
	if err != nil {
		return response{}, err
	}
	b := cf.ServiceBinding{
		Resource: r.resource(), Metadata: meta, Type: cf.BindingApp, Name: deref(body.Name, ""),
		AppGUID: a.GUID, ServiceInstanceGUID: i.GUID,
	}
	e := r.event("audit.service_binding.create", bindingParty(b), i.SpaceGUID, map[string]any{"app_guid": a.GUID, "service_instance_guid": i.GUID})
	if err := state.CreateServiceBinding.Do(state.WithEvent(r.Context(), e), r.store(), b); err != nil {
		return response{}, err
	}
	return created(presentBinding(r, b))
}

// noParameters refuses parameters for a binding that no broker makes.
func noParameters(raw *json.RawMessage) error {
	if raw != nil && string(*raw) != "null" && string(*raw) != "{}" {
		return cf.ErrUnprocessable.With("Binding parameters are not supported for user-provided service instances")
	}
	return nil
}

func bindingParty(b cf.ServiceBinding) cf.EventParty {
	typ := "service_binding"
	if b.Type == cf.BindingKey {
		typ = "service_key"
	}
	return cf.EventParty{GUID: b.GUID, Type: typ, Name: b.Name}
}

func updateServiceBinding(r *request, b cf.ServiceBinding) (response, error) {
	meta, err := r.metadataOnly()
	if err != nil {
		return response{}, err
	}
	if b, err = state.UpdateServiceBinding.Do(r.Context(), r.store(), state.ServiceBindingUpdate{GUID: b.GUID, Metadata: meta, At: r.now}); err != nil {
		return response{}, err
	}
	return ok(presentBinding(r, b))
}

func deleteServiceBinding(r *request, b cf.ServiceBinding) (response, error) {
	i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
	if i.Managed() {
		e := r.event("audit."+bindingParty(b).Type+".start_delete", bindingParty(b), r.spaceOfBinding(&b), map[string]any{"app_guid": b.AppGUID})
		return r.operate(e, cf.OfBinding, cf.OperationDelete, b.GUID, state.ServiceStart{})
	}
	e := r.event("audit.service_binding.delete", bindingParty(b), r.spaceOfBinding(&b), map[string]any{"app_guid": b.AppGUID})
	if err := state.DeleteServiceBinding.Do(state.WithEvent(r.Context(), e), r.store(), state.Target{GUID: b.GUID, At: r.now}); err != nil {
		return response{}, err
	}
	return noContent()
}

func getServiceBindingDetails(r *request, b cf.ServiceBinding) (response, error) {
	i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
	owner, sealed, drain, logins := i.GUID, i.Credentials, i.SyslogDrainURL, i.Logins
	if i.Managed() {
		if b.Credentials == nil {
			return response{}, cf.ErrNotFound.With("The service binding has no credentials: its creation is in progress or has failed")
		}
		owner, sealed, drain, logins = b.GUID, b.Credentials, b.SyslogDrainURL, b.Logins
	}
	credentials, err := state.OpenCredentials(r.api.Sealer, owner, sealed)
	if err != nil {
		return response{}, err
	}
	out := map[string]any{"credentials": json.RawMessage(credentials)}
	if drain != "" {
		urls, err := state.OpenLogins(r.api.Sealer, owner, logins, drain)
		if err != nil {
			return response{}, err
		}
		out["syslog_drain_url"] = urls[0]
	}
	return ok(out)
}

func getServiceBindingParameters(r *request, b cf.ServiceBinding) (response, error) {
	i, _ := r.view.ServiceInstance(b.ServiceInstanceGUID)
	return r.askBroker(i, b.GUID)
}
