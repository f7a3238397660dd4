// Package osbtest has a service broker for tests. It speaks the Open Service
// Broker API over HTTP and can be told to misbehave.
package osbtest

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"code.cloudfoundry.org/brokerapi/v13"
	"code.cloudfoundry.org/brokerapi/v13/domain"
	"code.cloudfoundry.org/brokerapi/v13/domain/apiresponses"
)

// Who may ask every broker here.
const (
	Username = "broker-user"
	Password = "broker-password"
)

// Broker offers the service "postgres" with the plans "small" and "large", and what
// [Broker.Change] makes of it. It is safe for concurrent use.
type Broker struct {
	*httptest.Server
	mu        sync.Mutex
	instances map[string]domain.ProvisionDetails
	bindings  map[string]domain.BindDetails
	async     bool
	answer    func(w http.ResponseWriter, r *http.Request) bool
	calls     []string
	change    func(*domain.Service)
}

// New starts a broker that ends with the test.
func New(tb testing.TB) *Broker {
	tb.Helper()
	b := &Broker{instances: map[string]domain.ProvisionDetails{}, bindings: map[string]domain.BindDetails{}}
	handler := brokerapi.New(b, slog.New(slog.DiscardHandler), brokerapi.BrokerCredentials{Username: Username, Password: Password})
	b.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.mu.Lock()
		b.calls = append(b.calls, r.Method+" "+r.URL.Path)
		answer := b.answer
		b.mu.Unlock()
		if answer == nil || !answer(w, r) {
			handler.ServeHTTP(w, r)
		}
	}))
	tb.Cleanup(b.Close)
	return b
}

// Misbehave lets f answer those requests that it returns true for; nil ends it.
func (b *Broker) Misbehave(f func(w http.ResponseWriter, r *http.Request) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answer = f
}

// Change has f edit the service whenever the catalog is read.
func (b *Broker) Change(f func(*domain.Service)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.change = f
}

// Slow lets the broker begin its work only, until it is called with false.
func (b *Broker) Slow(yes bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.async = yes
}

// Calls returns method and path of all requests so far.
func (b *Broker) Calls() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string{}, b.calls...)
}

// Instances returns what was provisioned and is not deprovisioned, by GUID.
func (b *Broker) Instances() map[string]domain.ProvisionDetails {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.instances)
}

// Bindings returns what is bound, by GUID.
func (b *Broker) Bindings() map[string]domain.BindDetails {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.bindings)
}

// Services implements domain.ServiceBroker.
func (b *Broker) Services(context.Context) ([]domain.Service, error) {
	yes := true
	schema := &domain.ServiceSchemas{Instance: domain.ServiceInstanceSchema{Create: domain.Schema{Parameters: map[string]any{
		"type": "object", "additionalProperties": false, "properties": map[string]any{"size": map[string]any{"type": "integer"}},
	}}}}
	s := domain.Service{
		ID: "postgres-id", Name: "postgres", Description: "A database", Bindable: true, PlanUpdatable: true, Tags: []string{"sql"},
		InstancesRetrievable: true, BindingsRetrievable: true, Metadata: &domain.ServiceMetadata{Shareable: &yes},
		Plans: []domain.ServicePlan{
			{ID: "small-id", Name: "small", Description: "1 GB", Free: &yes, Schemas: schema, MaintenanceInfo: &domain.MaintenanceInfo{Version: "1.0.0"}},
			{ID: "large-id", Name: "large", Description: "10 GB", Free: &yes},
		},
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.change != nil {
		b.change(&s)
	}
	return []domain.Service{s}, nil
}

// Provision implements domain.ServiceBroker.
func (b *Broker) Provision(_ context.Context, id string, d domain.ProvisionDetails, _ bool) (domain.ProvisionedServiceSpec, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, known := b.instances[id]
	b.instances[id] = d
	return domain.ProvisionedServiceSpec{IsAsync: b.async, AlreadyExists: known && !b.async, DashboardURL: "https://dashboard.example.com/" + id, OperationData: "provision"}, nil
}

// Deprovision implements domain.ServiceBroker.
func (b *Broker) Deprovision(_ context.Context, id string, _ domain.DeprovisionDetails, _ bool) (domain.DeprovisionServiceSpec, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.instances[id]; !known {
		return domain.DeprovisionServiceSpec{}, apiresponses.ErrInstanceDoesNotExist
	}
	delete(b.instances, id)
	return domain.DeprovisionServiceSpec{IsAsync: b.async, OperationData: "deprovision"}, nil
}

// GetInstance implements domain.ServiceBroker.
func (b *Broker) GetInstance(_ context.Context, id string, _ domain.FetchInstanceDetails) (domain.GetInstanceDetailsSpec, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return domain.GetInstanceDetailsSpec{Parameters: b.instances[id].RawParameters}, nil
}

// Update implements domain.ServiceBroker.
func (b *Broker) Update(_ context.Context, id string, d domain.UpdateDetails, _ bool) (domain.UpdateServiceSpec, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := b.instances[id]
	i.PlanID, i.RawParameters, i.MaintenanceInfo = d.PlanID, d.RawParameters, d.MaintenanceInfo
	b.instances[id] = i
	return domain.UpdateServiceSpec{IsAsync: b.async, OperationData: "update"}, nil
}

func (b *Broker) state() domain.LastOperation {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.async {
		return domain.LastOperation{State: domain.InProgress, Description: "half done"}
	}
	return domain.LastOperation{State: domain.Succeeded, Description: "all done"}
}

// LastOperation implements domain.ServiceBroker.
func (b *Broker) LastOperation(context.Context, string, domain.PollDetails) (domain.LastOperation, error) {
	return b.state(), nil
}

func credentials(id string) map[string]string {
	return map[string]string{"uri": "postgres://" + id + ":secret@db.example.com/" + id, "password": "secret-of-" + id}
}

// proxy is the route service of a binding, "" if no route is bound.
func proxy(d domain.BindDetails) string {
	if d.BindResource == nil || d.BindResource.Route == "" {
		return ""
	}
	return "https://user:secret-of-proxy@proxy.example.com/" + d.BindResource.Route
}

// Bind implements domain.ServiceBroker.
func (b *Broker) Bind(_ context.Context, _, id string, d domain.BindDetails, _ bool) (domain.Binding, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bindings[id] = d
	if b.async {
		return domain.Binding{IsAsync: true, OperationData: "bind"}, nil
	}
	return domain.Binding{Credentials: credentials(id), RouteServiceURL: proxy(d)}, nil
}

// Unbind implements domain.ServiceBroker.
func (b *Broker) Unbind(_ context.Context, _, id string, _ domain.UnbindDetails, _ bool) (domain.UnbindSpec, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.bindings[id]; !known {
		return domain.UnbindSpec{}, apiresponses.ErrBindingDoesNotExist
	}
	delete(b.bindings, id)
	return domain.UnbindSpec{IsAsync: b.async, OperationData: "unbind"}, nil
}

// GetBinding implements domain.ServiceBroker.
func (b *Broker) GetBinding(_ context.Context, _, id string, _ domain.FetchBindingDetails) (domain.GetBindingSpec, error) {
	d := b.Bindings()[id]
	return domain.GetBindingSpec{Credentials: credentials(id), RouteServiceURL: proxy(d), Parameters: d.RawParameters}, nil
}

// LastBindingOperation implements domain.ServiceBroker.
func (b *Broker) LastBindingOperation(context.Context, string, string, domain.PollDetails) (domain.LastOperation, error) {
	return b.state(), nil
}
