package api

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/stackato/stackato/controller/auth"
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

func (a *API) serviceInstanceRoutes() []route {
	return []route{
		{"POST", "/v3/service_instances", auth.ServiceWrite, "Create a service instance, user-provided or managed (job).", placed(createServiceInstance)},
		{"GET", "/v3/service_instances", auth.ServiceRead, "List service instances.", each(listServiceInstances)},
		{"GET", "/v3/service_instances/{guid}", auth.ServiceRead, "Show a service instance.", with((*request).serviceInstance, getServiceInstance)},
		{"PATCH", "/v3/service_instances/{guid}", auth.ServiceWrite, "Change a service instance; a broker's part of it is a job.", with((*request).serviceInstance, updateServiceInstance)},
		{"DELETE", "/v3/service_instances/{guid}", auth.ServiceWrite, "Delete a service instance and its bindings (job if it is managed).", with((*request).serviceInstance, deleteServiceInstance)},
		{"GET", "/v3/service_instances/{guid}/credentials", auth.ServiceSecrets, "Show a service instance's credentials.", with((*request).serviceInstance, getServiceCredentials)},
		{"GET", "/v3/service_instances/{guid}/parameters", auth.ServiceRead, "Show the parameters of a managed service instance, if its broker tells them.", with((*request).serviceInstance, getServiceParameters)},
		{"GET", "/v3/service_instances/{guid}/backups", auth.GlobalWrite, "Show where the backups of a service instance are, which may be deleted, and their password. Stackato's own.", with((*request).backups, getServiceBackups)},
		{"GET", "/v3/service_instances/{guid}/backups/download", auth.ServiceWrite, "Download the latest backup, or the last one before `at`. Stackato's own.", with((*request).serviceInstance, downloadBackup)},
		{"GET", "/v3/service_instances/{guid}/tunnel", auth.ServiceWrite, "Connect to the server of a data service through a WebSocket. Stackato's own.", with((*request).serviceInstance, tunnelToService)},
		{"GET", "/v3/service_instances/{guid}/relationships/shared_spaces", auth.ServiceRead, "List the other spaces that can bind a service instance.", with((*request).serviceInstance, listServiceSpaces)},
		{"POST", "/v3/service_instances/{guid}/relationships/shared_spaces", auth.ServiceWrite, "Share a managed service instance with spaces.", with((*request).serviceInstance, shareServiceInstance)},
		{"DELETE", "/v3/service_instances/{guid}/relationships/shared_spaces/{space}", auth.ServiceWrite, "Stop sharing a service instance with a space, and unbind the apps there.", with((*request).serviceInstance, unshareServiceInstance)},
		{"GET", "/v3/service_instances/{guid}/relationships/shared_spaces/usage_summary", auth.ServiceRead, "Count the apps of other spaces that are bound.", with((*request).serviceInstance, listServiceSharing)},
	}
}

type serviceInstanceJSON struct {
	head
	Name            string            `json:"name"`
	Type            string            `json:"type"`
	Tags            []string          `json:"tags"`
	LastOperation   lastOperationJSON `json:"last_operation"`
	SyslogDrainURL  *string           `json:"syslog_drain_url"`
	RouteServiceURL *string           `json:"route_service_url"`
	DashboardURL    *string           `json:"dashboard_url,omitempty"`
	Upgrade         *bool             `json:"upgrade_available,omitempty"`
	MaintenanceInfo any               `json:"maintenance_info,omitempty"`
	Relationships   map[string]any    `json:"relationships"`
	Metadata        metadata          `json:"metadata"`
	Links           links             `json:"links"`
}

type lastOperationJSON struct {
	Type        string `json:"type"`
	State       string `json:"state"`
	Description string `json:"description"`
	CreatedAt   string `json:"created_at"`
	UpdatedAt   string `json:"updated_at"`
}

// lastOperationOf says that creation, or a later change, has succeeded.
func lastOperationOf(r cf.Resource) lastOperationJSON {
	out := lastOperationJSON{"create", "succeeded", "Operation succeeded", stamp(r.CreatedAt), stamp(r.UpdatedAt)}
	if r.UpdatedAt.After(r.CreatedAt) {
		out.Type = "update"
	}
	return out
}

func presentServiceInstance(r *request, i cf.ServiceInstance) any {
	self := r.link("/v3/service_instances/", i.GUID)
	out := serviceInstanceJSON{
		head: headOf(i.Resource), Name: i.Name, Type: i.Type, Tags: i.Tags, LastOperation: lastOperationOf(i.Resource),
		SyslogDrainURL: orNull(state.HideLogin(i.SyslogDrainURL)), RouteServiceURL: orNull(state.HideLogin(i.RouteServiceURL)),
		Relationships: map[string]any{"space": toOne(i.SpaceGUID)}, Metadata: metadataOf(i.Metadata),
		Links: links{
			"self":                        {Href: self},
			"space":                       {Href: r.link("/v3/spaces/", i.SpaceGUID)},
			"credentials":                 {Href: self + "/credentials"},
			"service_credential_bindings": {Href: r.link("/v3/service_credential_bindings?service_instance_guids=", i.GUID)},
			"service_route_bindings":      {Href: r.link("/v3/service_route_bindings?service_instance_guids=", i.GUID)},
		},
	}
	if out.Tags == nil {
		out.Tags = []string{}
	}
	if i.Managed() {
		p, _ := r.view.ServicePlan(i.PlanGUID)
		upgrade := p.Maintenance.Version != "" && p.Maintenance.Version != i.Maintenance.Version
		out.LastOperation, out.DashboardURL, out.Upgrade, out.MaintenanceInfo = r.operationOf(i.Resource), orNull(i.DashboardURL), &upgrade, maintenanceOf(i.Maintenance)
		out.Relationships["service_plan"] = toOne(i.PlanGUID)
		out.Links["service_plan"], out.Links["parameters"] = link{Href: r.link("/v3/service_plans/", i.PlanGUID)}, link{Href: self + "/parameters"}
		out.Links["shared_spaces"] = link{Href: self + "/relationships/shared_spaces"}
		delete(out.Links, "credentials")
		if out.LastOperation.State == cf.OperationSucceeded {
			out.LastOperation.Description = cmp.Or(r.describeDataService(i, p), out.LastOperation.Description)
		}
	}
	return out
}

func listServiceInstances(r *request) (response, error) {
	may := r.spacesWith(r.action)
	var spaces, plans []string // of the page
	plan := func(i *cf.ServiceInstance) cf.ServicePlan { p, _ := r.view.ServicePlan(i.PlanGUID); return p }
	resp, err := listing[cf.ServiceInstance]{
		resource: func(i *cf.ServiceInstance) cf.Resource { return i.Resource },
		metadata: func(i *cf.ServiceInstance) cf.Metadata { return i.Metadata },
		filters: map[string]func(*cf.ServiceInstance) string{
			"names":                  func(i *cf.ServiceInstance) string { return i.Name },
			"type":                   func(i *cf.ServiceInstance) string { return i.Type },
			"organization_guids":     func(i *cf.ServiceInstance) string { return r.orgOfSpace(i.SpaceGUID) },
			"service_plan_guids":     func(i *cf.ServiceInstance) string { return i.PlanGUID },
			"service_plan_names":     func(i *cf.ServiceInstance) string { return plan(i).Name },
			"service_offering_guids": func(i *cf.ServiceInstance) string { return plan(i).OfferingGUID },
			"service_offering_names": func(i *cf.ServiceInstance) string {
				o, _ := r.view.ServiceOffering(plan(i).OfferingGUID)
				return o.Name
			},
		},
		anyCase: []string{"names"},
		search:  func(i *cf.ServiceInstance) string { return i.Name },
		params:  []string{"fields", "space_guids"}, // shared ones are in several
		orders: map[string]func(a, b *cf.ServiceInstance) int{
			"name": byName(func(i *cf.ServiceInstance) string { return i.Name }),
		},
		present: func(r *request, i cf.ServiceInstance) any {
			spaces, plans = append(spaces, i.SpaceGUID), append(plans, i.PlanGUID)
			return presentServiceInstance(r, i)
		},
	}.serve(r, func(yield func(cf.ServiceInstance) bool) {
		seen := map[string]bool{}
		for _, i := range ofEach(r, "space_guids", r.view.ServiceInstancesIn, r.view.ServiceInstances) {
			if seen[i.GUID] || !may(i.SpaceGUID) && !slices.ContainsFunc(i.SharedSpaces, may) {
				continue
			}
			if seen[i.GUID] = true; !yield(i) {
				return
			}
		}
	})
	if out, isPage := resp.body.(page); isPage {
		out.Included = r.includedOfInstances(spaces, plans)
		resp.body = out
	}
	return resp, err
}

// serviceInstance is a service instance, if the user may do action with it.
func (r *request) serviceInstance(guid string, action auth.Action) (cf.ServiceInstance, error) {
	i, found := r.view.ServiceInstance(guid)
	if !found {
		return i, cf.ErrNotFound.With("Service instance not found")
	}
	if action == auth.ServiceRead && slices.ContainsFunc(i.SharedSpaces, r.spacesWith(action)) {
		return i, nil
	}
	return i, r.inSpace(i.SpaceGUID, auth.ServiceRead, action, "Service instance")
}

// includedOfInstances is what fields[…] ask for.
func (r *request) includedOfInstances(spaces, plans []string) map[string]any {
	out := r.includedSpacesOf(r.query.Has("fields[space]"), r.query.Has("fields[space.organization]"), spaces)
	var offerings, brokers []string
	for _, guid := range plans {
		p, _ := r.view.ServicePlan(guid)
		o, _ := r.view.ServiceOffering(p.OfferingGUID)
		offerings, brokers = append(offerings, o.GUID), append(brokers, o.BrokerGUID)
	}
	if r.query.Has("fields[service_plan]") {
		out["service_plans"] = once(plans, r.view.ServicePlan, func(p cf.ServicePlan) any { return presentPlan(r, p) })
	}
	if r.query.Has("fields[service_plan.service_offering]") {
		out["service_offerings"] = once(offerings, r.view.ServiceOffering, func(o cf.ServiceOffering) any { return presentOffering(r, o) })
	}
	if r.query.Has("fields[service_plan.service_offering.service_broker]") {
		out["service_brokers"] = r.includedBrokers(brokers)
	}
	return out
}

func getServiceInstance(r *request, i cf.ServiceInstance) (response, error) {
	return ok(presentServiceInstance(r, i))
}

// serviceBody is a service instance in a body.
type serviceBody struct {
	Type            string           `json:"type"`
	Name            *string          `json:"name"`
	Tags            *[]string        `json:"tags"`
	Credentials     *json.RawMessage `json:"credentials"`
	SyslogDrainURL  optional[string] `json:"syslog_drain_url"`
	RouteServiceURL optional[string] `json:"route_service_url"`
	Parameters      *json.RawMessage `json:"parameters"`
	MaintenanceInfo *json.RawMessage `json:"maintenance_info"`
	Relationships   struct {
		Space *relation `json:"space"`
		Plan  *relation `json:"service_plan"`
	} `json:"relationships"`
	Metadata *metadataBody `json:"metadata"`
}

// maxCredentials bounds the credentials of a service instance, in bytes:
// every process version of a bound app keeps a copy.
const maxCredentials = 64 << 10

func (b serviceBody) problems(whole bool) problems {
	var p problems
	if whole || b.Name != nil {
		p = append(p, nameProblems(deref(b.Name, ""))...)
	}
	total := 0
	for _, t := range deref(b.Tags, nil) {
		total += len(t)
	}
	p.check(total <= 2048, "Tags combined length of tags must be 2048 characters or less")
	if b.Credentials != nil && string(*b.Credentials) != "null" {
		var object map[string]json.RawMessage
		p.check(json.Unmarshal(*b.Credentials, &object) == nil, "Credentials must be an object")
		p.check(len(*b.Credentials) <= maxCredentials, "Credentials are larger than 65536 bytes")
	}
	drain, err := url.Parse(b.SyslogDrainURL.value)
	p.check(b.SyslogDrainURL.value == "" || err == nil && drain.Host != "", "Syslog drain url must be a valid URI")
	service, err := url.Parse(b.RouteServiceURL.value)
	p.check(b.RouteServiceURL.value == "" || err == nil && service.Scheme == "https" && service.Host != "", "Route service url must be https")
	return p
}

func createServiceInstance(r *request) (response, error) {
	var body serviceBody
	if err := r.decode(&body); err != nil {
		return response{}, err
	}
	if body.Type != cf.ServiceUserProvided && body.Type != cf.ServiceManaged {
		return response{}, cf.ErrUnprocessable.With("Type must be one of 'managed', 'user-provided'")
	}
	if err := body.problems(true).err(); err != nil {
		return response{}, err
	}
	if err := r.requireFlag("service_instance_creation"); err != nil {
		return response{}, err
	}
	space := body.Relationships.Space.guid()
	if err := r.inSpace(space, auth.SpaceRead, r.action, "Space"); err != nil {
		if cf.ErrNotFound.Is(err) {
			err = cf.ErrUnprocessable.With("Invalid space. Ensure that the space exists and you have access to it.")
		}
		return response{}, err
	}
	meta, err := body.Metadata.fresh()
	if err != nil {
		return response{}, err
	}
	i := cf.ServiceInstance{
		Resource: r.resource(), Metadata: meta, Name: *body.Name, SpaceGUID: space, Type: cf.ServiceUserProvided,
		Tags: deref(body.Tags, nil),
	}
	if body.Type == cf.ServiceManaged {
		return r.createManagedInstance(i, body)
	}
	urls, logins, err := state.SealLogins(r.api.Sealer, i.GUID, nil, body.SyslogDrainURL.value, body.RouteServiceURL.value)
	if err != nil {
		return response{}, err
	}
	i.SyslogDrainURL, i.RouteServiceURL, i.Logins = urls[0], urls[1], logins
	if i.Credentials, err = r.sealCredentials(i.GUID, body.Credentials); err != nil {
		return response{}, err
	}
	ctx := state.WithEvent(r.Context(), r.event("audit.user_provided_service_instance.create", serviceParty(i), space, nil))
	if err := state.CreateServiceInstance.Do(ctx, r.store(), i); err != nil {
		return response{}, err
	}
	return created(presentServiceInstance(r, i))
}

func serviceParty(i cf.ServiceInstance) cf.EventParty {
	typ := "user_provided_service_instance"
	if i.Managed() {
		typ = "service_instance"
	}
	return cf.EventParty{GUID: i.GUID, Type: typ, Name: i.Name}
}

func (r *request) sealCredentials(instanceGUID string, raw *json.RawMessage) (cf.Secret, error) {
	if raw == nil || string(*raw) == "null" {
		return nil, nil
	}
	return state.SealCredentials(r.api.Sealer, instanceGUID, *raw)
}

func updateServiceInstance(r *request, i cf.ServiceInstance) (response, error) {
	var body serviceBody
	if err := r.decode(&body); err != nil {
		return response{}, err
	}
	if err := body.problems(false).err(); err != nil {
		return response{}, err
	}
	if i.Managed() {
		return r.updateManagedInstance(i, body)
	}
	if body.Parameters != nil || body.Relationships.Plan != nil {
		return response{}, cf.ErrUnprocessable.With("A user-provided service instance has neither plan nor parameters.")
	}
	u := state.ServiceInstanceUpdate{GUID: i.GUID, Name: body.Name, Tags: body.Tags, At: r.now}
	if body.Credentials != nil {
		sealed, err := r.sealCredentials(i.GUID, body.Credentials)
		if err != nil {
			return response{}, err
		}
		u.Credentials = &sealed
	}
	if body.SyslogDrainURL.set || body.RouteServiceURL.set {
		drain, service := i.SyslogDrainURL, i.RouteServiceURL
		if body.SyslogDrainURL.set {
			drain = body.SyslogDrainURL.value
		}
		if body.RouteServiceURL.set {
			service = body.RouteServiceURL.value
		}
		urls, logins, err := state.SealLogins(r.api.Sealer, i.GUID, i.Logins, drain, service)
		if err != nil {
			return response{}, err
		}
		u.SyslogDrainURL, u.RouteServiceURL, u.Logins = &urls[0], &urls[1], logins
	}
	var err error
	if u.Metadata, err = body.Metadata.patch(); err != nil {
		return response{}, err
	}
	ctx := state.WithEvent(r.Context(), r.event("audit.user_provided_service_instance.update", serviceParty(i), i.SpaceGUID, nil))
	if i, err = state.UpdateServiceInstance.Do(ctx, r.store(), u); err != nil {
		return response{}, err
	}
	return ok(presentServiceInstance(r, i))
}

func deleteServiceInstance(r *request, i cf.ServiceInstance) (response, error) {
	if i.Managed() {
		return r.deleteManagedInstance(i)
	}
	ctx := state.WithEvent(r.Context(), r.event("audit.user_provided_service_instance.delete", serviceParty(i), i.SpaceGUID, nil))
	if err := state.DeleteServiceInstance.Do(ctx, r.store(), state.Target{GUID: i.GUID, At: r.now}); err != nil {
		return response{}, err
	}
	return response{status: http.StatusNoContent}, nil
}

func getServiceCredentials(r *request, i cf.ServiceInstance) (response, error) {
	if i.Managed() {
		return response{}, cf.ErrNotFound.With("Service instance not found") // each binding has its own
	}
	credentials, err := state.OpenCredentials(r.api.Sealer, i.GUID, i.Credentials)
	if err != nil {
		return response{}, err
	}
	return ok(json.RawMessage(credentials))
}

func getServiceParameters(r *request, i cf.ServiceInstance) (response, error) {
	return r.askBroker(i, "")
}
