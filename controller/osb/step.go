package osb

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// task is an operation with what belongs to it.
type task struct {
	op       cf.ServiceOperation
	view     *state.View
	broker   Broker
	instance cf.ServiceInstance
	offering cf.ServiceOffering
	plan     cf.ServicePlan
}

// step does what is next of an operation. It returns how long to wait before
// the following step; an error is none of the broker's.
func (r *run) step(ctx context.Context, v *state.View, op cf.ServiceOperation, tries int) (time.Duration, error) {
	if op.Of == cf.OfBroker {
		return 0, r.readCatalog(ctx, op)
	}
	t := task{op: op, view: v}
	t.instance, _ = v.ServiceInstance(op.InstanceGUID)
	t.plan, _ = v.ServicePlan(op.PlanGUID)
	t.offering, _ = v.ServiceOffering(t.plan.OfferingGUID)
	row, found := v.ServiceBroker(t.offering.BrokerGUID)
	if !found { // it was purged
		return 0, r.end(ctx, op, state.ServiceEnd{Error: cf.ErrUnprocessable.With("The service broker is gone.")})
	}
	var err error
	if t.broker, err = r.broker(row); err != nil {
		return 0, err
	}
	if op.Of == cf.OfInstance && op.Type == cf.OperationDelete && !op.Polling {
		if done, err := r.unbind(ctx, t); !done || err != nil {
			return 0, err
		}
	}
	a, fail, err := r.ask(ctx, t)
	if err != nil {
		return 0, err
	}
	if a.after == 0 {
		a.after = r.Pace(tries)
	}
	switch {
	case op.Orphan():
		return r.cleaned(ctx, t, a, fail)
	case op.Polling:
		return r.polled(ctx, t, a, fail)
	}
	return r.asked(ctx, t, a, fail)
}

// ask sends the next request of a task. err is none of the broker's; after the end of ctx the next Primary asks again.
func (r *run) ask(ctx context.Context, t task) (a answer, fail *brokerError, err error) {
	in, err := r.request(t)
	if err != nil {
		return a, nil, err
	}
	leave, err := r.enter(ctx, t.offering.BrokerGUID)
	if err != nil {
		return a, nil, err
	}
	defer leave()
	a, fail = r.Client.do(ctx, t.broker, in)
	return a, fail, ctx.Err()
}

func (r *run) end(ctx context.Context, op cf.ServiceOperation, e state.ServiceEnd) error {
	e.GUID, e.ID, e.At = op.GUID, op.ID, r.Now()
	return state.EndServiceOperation.Do(ctx, r.store, e)
}

func (r *run) fail(ctx context.Context, op cf.ServiceOperation, f *brokerError) error {
	return r.end(ctx, op, state.ServiceEnd{Error: f.shown, Orphan: f.unsure && op.Type == cf.OperationCreate})
}

// readCatalog is all that a new or changed broker needs.
func (r *run) readCatalog(ctx context.Context, op cf.ServiceOperation) error {
	b, err := r.broker(*op.Broker)
	if err != nil {
		return err
	}
	c, fail := r.Client.catalog(ctx, b, call{user: op.UserGUID, id: op.ID})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if fail != nil {
		return r.fail(ctx, op, fail)
	}
	rows := c.rows(op.GUID, r.NewID, r.Now())
	return r.end(ctx, op, state.ServiceEnd{Catalog: &rows})
}

// unbind removes the bindings of an instance that shall be deleted: a broker
// must not be asked to delete a bound one.
func (r *run) unbind(ctx context.Context, t task) (done bool, err error) {
	bound := t.view.BrokeredOfInstance(t.instance.GUID)
	if len(bound) == 0 {
		return true, nil
	}
	err = r.store.Release(ctx, bound, t.op.CreatedAt, r.NewID, r.Now())
	var refused *cf.Error
	if errors.As(err, &refused) && !errors.Is(err, cf.ErrServiceUnavailable) {
		return false, r.fail(ctx, t.op, &brokerError{shown: refused})
	}
	if err != nil {
		return false, err
	}
	return false, r.store.Await(ctx, func(v *state.View) bool { return !v.Releasing(v.BrokeredOfInstance(t.instance.GUID)) })
}

// path is that of the instance or binding.
func (t task) path() string {
	path := "/v2/service_instances/" + url.PathEscape(t.op.InstanceGUID)
	if t.op.Of == cf.OfBinding {
		path += "/service_bindings/" + url.PathEscape(t.op.GUID)
	}
	return path
}

// request is what the broker is asked next.
func (r *run) request(t task) (call, error) {
	in := call{path: t.path(), user: t.op.UserGUID, id: t.op.ID, query: url.Values{"service_id": {t.offering.BrokerID}, "plan_id": {t.plan.BrokerID}}}
	switch {
	case t.op.Polling:
		in.method, in.path = http.MethodGet, in.path+"/last_operation"
		if t.op.Token != "" {
			in.query.Set("operation", t.op.Token)
		}
		return in, nil
	case t.op.Orphan() || t.op.Type == cf.OperationDelete:
		in.method = http.MethodDelete
		in.query.Set("accepts_incomplete", "true")
		return in, nil
	}
	in.query = url.Values{"accepts_incomplete": {"true"}}
	in.method = http.MethodPut
	body := map[string]any{"service_id": t.offering.BrokerID, "plan_id": t.plan.BrokerID, "context": t.context()}
	if t.op.Parameters != nil {
		parameters, err := state.OpenCredentials(r.Sealer, t.op.GUID, t.op.Parameters)
		if err != nil {
			return in, err
		}
		body["parameters"] = json.RawMessage(parameters)
	}
	space, _ := t.view.Space(t.instance.SpaceGUID)
	switch {
	case t.op.Of == cf.OfBinding:
		resource := map[string]any{}
		if b, _ := t.view.ServiceBinding(t.op.GUID); b.AppGUID != "" {
			a, _ := t.view.App(b.AppGUID)
			body["app_guid"] = b.AppGUID
			resource["app_guid"], resource["space_guid"] = b.AppGUID, a.SpaceGUID
		}
		if b, found := t.view.RouteBinding(t.op.GUID); found {
			resource["route"] = t.view.RouteOfBinding(b)
		}
		body["bind_resource"] = resource
	case t.op.Type == cf.OperationCreate:
		body["organization_guid"], body["space_guid"] = space.OrgGUID, space.GUID
		if v := t.instance.Maintenance.Version; v != "" {
			body["maintenance_info"] = maintenance{Version: v}
		}
	default:
		in.method = http.MethodPatch
		r.change(t, body, space)
	}
	in.body = body
	return in, nil
}

// change fills in the body of an update.
func (r *run) change(t task, body map[string]any, space cf.Space) {
	previous := map[string]any{
		"service_id": t.offering.BrokerID, "plan_id": t.plan.BrokerID, "organization_id": space.OrgGUID, "space_id": space.GUID,
	}
	if v := t.instance.Maintenance.Version; v != "" {
		previous["maintenance_info"] = maintenance{Version: v}
	}
	body["previous_values"] = previous
	version := t.op.Change.Maintenance.Version
	if p, found := t.view.ServicePlan(t.op.Change.PlanGUID); found {
		body["plan_id"], version = p.BrokerID, p.Maintenance.Version
	}
	if version != "" {
		body["maintenance_info"] = maintenance{Version: version}
	}
}

// context is what brokers are told about where the instance is.
func (t task) context() map[string]any {
	space, _ := t.view.Space(t.instance.SpaceGUID)
	org, _ := t.view.Organization(space.OrgGUID)
	name := t.instance.Name
	if t.op.Change.Name != "" {
		name = t.op.Change.Name
	}
	return map[string]any{
		"platform": "cloudfoundry", "organization_guid": org.GUID, "organization_name": org.Name,
		"space_guid": space.GUID, "space_name": space.Name, "instance_name": name,
	}
}
