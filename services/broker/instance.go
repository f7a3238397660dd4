package broker

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"code.cloudfoundry.org/brokerapi/v13/domain"
	"code.cloudfoundry.org/brokerapi/v13/domain/apiresponses"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/services/engine"
)

// How long calls wait for a server. The platform ends them after a minute; while a
// creation is waited for, "cf create-service" does not return either.
const (
	createWithin = 45 * time.Second
	pollWithin   = 15 * time.Second
	callWithin   = 30 * time.Second
)

// refused makes the final refusals of an engine or of the state known as such.
func refused(err error) error {
	if e, found := errors.AsType[*cf.Error](err); found && e.Status < http.StatusInternalServerError {
		err = engine.Refusal(e.Detail)
	}
	if r, final := errors.AsType[engine.Refusal](err); final {
		return apiresponses.NewFailureResponse(r, http.StatusUnprocessableEntity, "refused")
	}
	return err
}

// Provision implements domain.ServiceBroker.
func (b *Broker) Provision(ctx context.Context, id string, d domain.ProvisionDetails, async bool) (domain.ProvisionedServiceSpec, error) {
	e, found := b.engine(d.ServiceID)
	if !found {
		return domain.ProvisionedServiceSpec{}, refused(engine.Refuse("this service is not offered any more"))
	}
	if !async && !e.Offering.Port {
		return domain.ProvisionedServiceSpec{}, apiresponses.ErrAsyncRequired
	}
	v := b.State.Local()
	if _, known := v.ServiceInstance(id); known && b.planOf(v, e, id).ID != d.PlanID {
		return domain.ProvisionedServiceSpec{}, apiresponses.ErrInstanceAlreadyExists
	}
	_, placed := v.DataServerOf(id)
	_, routed := v.Route(id)
	spec, err := b.create(ctx, id, e, d) // also if it exists: a former Primary may have done only a part
	spec.AlreadyExists = (placed || routed) && !spec.IsAsync
	return spec, err
}

// create places an instance and provisions it, on another node if the first has no room.
func (b *Broker) create(ctx context.Context, id string, e Engine, d domain.ProvisionDetails) (domain.ProvisionedServiceSpec, error) {
	t, err := b.cloned(id, e, d)
	if err != nil {
		return domain.ProvisionedServiceSpec{}, refused(err)
	}
	if e.Offering.Port {
		return domain.ProvisionedServiceSpec{}, refused(ports{b.Config}.create(ctx, id, d.SpaceGUID))
	}
	copies, _ := b.State.Local().Backups(t.From)
	from, _ := b.State.Local().DataServerOf(t.From)
	full := b.apart(e, cmp.Or(copies.Node, from.Node))
	for {
		row, err := b.place(ctx, id, e, d.PlanID, full...)
		if err != nil {
			return domain.ProvisionedServiceSpec{}, refused(err)
		}
		err = b.provision(ctx, id, e, d.PlanID, createWithin)
		full = append(full, row.Node)
		if _, elsewhere := errors.AsType[*noContainer](err); elsewhere && len(full) < len(b.Nodes.With(row.Role)) {
			if _, err := state.ChangeDataServer.Do(ctx, b.State, state.DataServerChange{GUID: row.GUID, Release: id, At: b.Now()}); err != nil {
				return domain.ProvisionedServiceSpec{}, err
			}
			continue
		}
		if errors.Is(err, errStarting) || err == nil && t.ID != "" {
			return domain.ProvisionedServiceSpec{IsAsync: true, OperationData: t.token()}, nil
		}
		// Not as a refusal: the platform then has the server removed.
		return domain.ProvisionedServiceSpec{}, err
	}
}

// provision makes the instance on its server.
func (b *Broker) provision(ctx context.Context, id string, e Engine, plan string, within time.Duration) error {
	row, found := b.State.Local().DataServerOf(id)
	if !found {
		return apiresponses.ErrInstanceDoesNotExist
	}
	server, _, err := b.await(ctx, e, row, within)
	if err != nil {
		return err
	}
	return e.Provision(ctx, server, engine.Instance{ID: id, Plan: e.plan(plan)})
}

// LastOperation implements domain.ServiceBroker. Creations go on while they are asked
// about; copying data, also into a new instance, is the work of [Broker.Backup].
func (b *Broker) LastOperation(ctx context.Context, id string, d domain.PollDetails) (domain.LastOperation, error) {
	e, found := b.engine(d.ServiceID)
	if !found {
		return domain.LastOperation{State: domain.Failed, Description: "this service is not offered any more"}, nil
	}
	if t, copies := parseTask(d.OperationData); copies {
		return b.taskState(t), nil
	}
	err := b.provision(ctx, id, e, d.PlanID, pollWithin)
	_, final := errors.AsType[engine.Refusal](err)
	op, _ := b.State.Local().ServiceOperation(id)
	switch {
	case err == nil:
		return domain.LastOperation{State: domain.Succeeded}, nil
	case final:
		return domain.LastOperation{State: domain.Failed, Description: err.Error()}, nil
	case errors.Is(err, apiresponses.ErrInstanceDoesNotExist):
		return domain.LastOperation{}, err
	case op.Type == cf.OperationCreate && b.Now().After(op.CreatedAt.Add(startsWithin)):
		return domain.LastOperation{State: domain.Failed, Description: err.Error()}, nil
	}
	return domain.LastOperation{State: domain.InProgress, Description: err.Error()}, nil
}

// Update implements domain.ServiceBroker: another plan, a backup, or the data of one.
func (b *Broker) Update(ctx context.Context, id string, d domain.UpdateDetails, async bool) (domain.UpdateServiceSpec, error) {
	e, found := b.engine(d.ServiceID)
	if !found {
		return domain.UpdateServiceSpec{}, nil
	}
	t, err := b.changed(id, e, d)
	if err != nil {
		return domain.UpdateServiceSpec{}, refused(err)
	}
	if t.ID != "" && !async {
		return domain.UpdateServiceSpec{}, apiresponses.ErrAsyncRequired
	}
	done := domain.UpdateServiceSpec{IsAsync: t.ID != "", OperationData: t.token()}
	if d.PlanID == "" || d.PlanID == d.PreviousValues.PlanID || e.Offering.Port {
		return done, nil
	}
	if err := fixed(e, d.PreviousValues.PlanID, d.PlanID); err != nil {
		return domain.UpdateServiceSpec{}, refused(err)
	}
	if err := b.provision(ctx, id, e, d.PlanID, callWithin); err != nil {
		return domain.UpdateServiceSpec{}, refused(err)
	}
	row, _ := b.State.Local().DataServerOf(id)
	if row.Shared {
		return done, nil
	}
	// The Keeper restarts the server with the new limits.
	_, err = state.ChangeDataServer.Do(ctx, b.State, state.DataServerChange{GUID: row.GUID, PlanID: d.PlanID, At: b.Now()})
	return done, err
}

// Deprovision implements domain.ServiceBroker. A server that holds nothing else is
// removed as a whole, whether it answers or not.
func (b *Broker) Deprovision(ctx context.Context, id string, d domain.DeprovisionDetails, _ bool) (domain.DeprovisionServiceSpec, error) {
	if r, _ := b.State.Local().Route(id); r.OfService {
		return domain.DeprovisionServiceSpec{}, state.DeleteServicePort.Do(ctx, b.State, state.Target{GUID: id, At: b.Now()})
	}
	row, found := b.State.Local().DataServerOf(id)
	if !found {
		return domain.DeprovisionServiceSpec{}, apiresponses.ErrInstanceDoesNotExist
	}
	if e, known := b.engine(d.ServiceID); known && len(row.Instances) > 1 {
		server, _, err := b.await(ctx, e, row, callWithin)
		if err == nil {
			err = e.Deprovision(ctx, server, engine.Instance{ID: id, Plan: e.plan(d.PlanID)})
		}
		if err != nil {
			return domain.DeprovisionServiceSpec{}, err
		}
	}
	_, err := state.ChangeDataServer.Do(ctx, b.State, state.DataServerChange{GUID: row.GUID, Release: id, At: b.Now()})
	return domain.DeprovisionServiceSpec{}, err
}
