package broker

import (
	"context"
	"encoding/json"

	"code.cloudfoundry.org/brokerapi/v13/domain"
	"code.cloudfoundry.org/brokerapi/v13/domain/apiresponses"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/services/engine"
)

// Bind implements domain.ServiceBroker.
func (b *Broker) Bind(ctx context.Context, id, binding string, d domain.BindDetails, _ bool) (domain.Binding, error) {
	var parameters map[string]any
	if _ = json.Unmarshal(d.RawParameters, &parameters); len(parameters) > 0 { // none at all is no JSON
		return domain.Binding{}, refused(engine.Refuse("bindings of this service take no parameters: each may read and write all of it"))
	}
	row, known := b.State.Local().ServiceBinding(binding)
	if known && (row.ServiceInstanceGUID != id || row.AppGUID != d.AppGUID) {
		return domain.Binding{}, apiresponses.ErrBindingAlreadyExists
	}
	made, err := b.bind(ctx, id, binding, d)
	made.AlreadyExists = row.Credentials != nil
	return made, err
}

func (b *Broker) bind(ctx context.Context, id, binding string, d domain.BindDetails) (domain.Binding, error) {
	if r, _ := b.State.Local().Route(id); r.OfService {
		return ports{b.Config}.bind(r, d.AppGUID)
	}
	e, found := b.engine(d.ServiceID)
	row, placed := b.State.Local().DataServerOf(id)
	if !found || !placed {
		return domain.Binding{}, apiresponses.ErrInstanceDoesNotExist
	}
	server, s, err := b.await(ctx, e, row, callWithin)
	if err != nil {
		return domain.Binding{}, err
	}
	credentials, err := e.Bind(ctx, server, engine.Instance{ID: id, Plan: e.plan(d.PlanID)}, engine.Binding{ID: binding, Password: s.password(binding)})
	if e.Offering.Files {
		return domain.Binding{Credentials: b.directory(id)}, nil
	}
	return domain.Binding{Credentials: credentials}, refused(err)
}

// Unbind implements domain.ServiceBroker.
func (b *Broker) Unbind(ctx context.Context, id, binding string, d domain.UnbindDetails, _ bool) (domain.UnbindSpec, error) {
	err := b.unbind(ctx, id, binding, d) // also for an unknown one: its user may be left over
	if _, known := b.State.Local().ServiceBinding(binding); err == nil && !known {
		err = apiresponses.ErrBindingDoesNotExist
	}
	return domain.UnbindSpec{}, err
}

func (b *Broker) unbind(ctx context.Context, id, binding string, d domain.UnbindDetails) error {
	if r, _ := b.State.Local().Route(id); r.OfService {
		return nil // routers follow the bindings
	}
	e, found := b.engine(d.ServiceID)
	row, placed := b.State.Local().DataServerOf(id)
	if !found || !placed {
		return apiresponses.ErrBindingDoesNotExist
	}
	within := callWithin
	op, _ := b.State.Local().ServiceOperation(id)
	deleted := op.Of == cf.OfInstance && op.Type == cf.OperationDelete && op.State == cf.OperationInProgress
	if deleted {
		within = checkWithin
	}
	server, _, err := b.await(ctx, e, row, within)
	if err != nil && deleted {
		return nil // the instance goes with all that is bound to it
	}
	if err != nil {
		return err
	}
	return e.Unbind(ctx, server, engine.Instance{ID: id, Plan: e.plan(d.PlanID)}, engine.Binding{ID: binding})
}

// GetBinding implements domain.ServiceBroker; the catalog says that it cannot be.
func (b *Broker) GetBinding(context.Context, string, string, domain.FetchBindingDetails) (domain.GetBindingSpec, error) {
	return domain.GetBindingSpec{}, apiresponses.ErrBindingNotFound
}

// LastBindingOperation implements domain.ServiceBroker: no binding takes longer than a call.
func (b *Broker) LastBindingOperation(context.Context, string, string, domain.PollDetails) (domain.LastOperation, error) {
	return domain.LastOperation{State: domain.Succeeded}, nil
}
