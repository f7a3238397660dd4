package broker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
)

// backend makes what a server of another service keeps its data in, with a binding. reach is where
// that is, for firewalls.
func (k *Keeper) backend(ctx context.Context, front Engine, row cf.DataServer) (uri, reach string, err error) {
	type access struct{ uri, reach string }
	id := cmp.Or(row.Group, row.GUID)
	a, err, _ := k.behind.Do(id, func() (any, error) { // once for the servers of a group
		e, found := k.engineOf(front.Offering.Backend)
		if !found {
			return access{}, errors.New("this release does not have it")
		}
		i := engine.Instance{ID: id, Plan: front.plan(row.PlanID)}
		plan, _ := e.like(i.Plan)
		behind, err := k.place(ctx, id, e, plan.ID)
		if err != nil {
			return access{}, err
		}
		server, s, err := k.await(ctx, e, behind, callWithin)
		if err != nil {
			return access{}, err
		}
		if err := e.Provision(ctx, server, i); err != nil {
			return access{}, err
		}
		credentials, err := e.Bind(ctx, server, i, engine.Binding{ID: id, Password: s.password(id)})
		if behind.Group != "" {
			return access{credentials.URI(), dataservice.AnyNode(behind.Port)}, err
		}
		return access{credentials.URI(), net.JoinHostPort(server.Host, strconv.Itoa(server.Port))}, err
	})
	return a.(access).uri, a.(access).reach, err
}

// like is the plan with as many copies of the data as p.
func (e Engine) like(p engine.Plan) (engine.Plan, bool) {
	for _, q := range e.Offering.Plans {
		if q.Replicas == p.Replicas {
			return q, true
		}
	}
	return engine.Plan{}, false
}

// offers reports whether there are nodes for a plan, and for what is behind it.
func (b *Broker) offers(e Engine, p engine.Plan) bool {
	if max(p.Replicas, 1) > len(b.Nodes.With(e.Offering.Role)) || e.Offering.Script != "" && e.Offering.Image == "" {
		return false
	}
	behind, needs := b.engineOf(e.Offering.Backend)
	plan, found := behind.like(p)
	return !needs || found && b.offers(behind, plan)
}
