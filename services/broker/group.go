package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
)

// Consul is where the servers of a group agree on who leads.
type Consul interface {
	// Grant lets whoever has the token do that for servers on the named nodes. Revoke
	// takes it back, with all that they have written.
	Grant(ctx context.Context, group, token string, nodes []string) error
	Revoke(ctx context.Context, group string) error
}

// nameOf is where apps find the server that leads a group: agent/host registers it in
// Consul with the group as its tag, and only the one that leads passes the check.
func nameOf(row cf.DataServer) string {
	if row.Group == "" {
		return ""
	}
	return row.Group + "." + row.Role + ".service.consul"
}

// placeGroup is place for a plan with several servers.
func (b *Broker) placeGroup(ctx context.Context, instance string, e Engine, plan engine.Plan) (cf.DataServer, error) {
	nodes := b.Nodes.With(e.Offering.Role)
	if len(nodes) < plan.Replicas {
		return cf.DataServer{}, engine.Refuse("plan %s needs %d nodes with the role %s, and there are %d: an operator gives it to another one with: kato role add %[3]s --node NAME",
			plan.Name, plan.Replicas, e.Offering.Role, len(nodes))
	}
	// A shared group that exists gets the instance, so its nodes need the room.
	shared := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool {
		return !slices.ContainsFunc(b.State.Local().DataServersOn(n.ID), func(s cf.DataServer) bool {
			return s.Group != "" && s.Shared && s.Service == e.Offering.Name && !s.Leaving
		})
	})
	if len(shared) >= plan.Replicas {
		nodes = shared
	}
	nodes, err := withRoom(ctx, b.Nodes, b.emptiest(nodes), e.Offering.Role, plan)
	if err != nil {
		return cf.DataServer{}, err
	}
	group, seed := b.NewID(), newSeed()
	var rows []cf.DataServer
	for _, n := range nodes {
		row, err := b.newServer(ctx, instance, e, plan.ID, n, seed, group)
		if err != nil {
			return row, err
		}
		rows = append(rows, row)
	}
	return state.PlaceDataGroup.Do(ctx, b.State, rows)
}

// leader returns how the server is reached that writes for row's group, and row's own
// without one.
func (b *Broker) leader(ctx context.Context, e Engine, row cf.DataServer) (engine.Server, secrets, error) {
	if row.Group == "" {
		return b.address(row)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		server engine.Server
		secrets
		err error
	}
	group := b.State.Local().DataGroup(row)
	answers := make(chan answer, len(group)) // nobody has to wait for the slow ones
	for _, member := range group {
		go func() {
			server, s, err := b.address(member)
			if err == nil {
				err = e.Check(ctx, server)
			}
			answers <- answer{server, s, err}
		}()
	}
	err := errors.New("they are about to agree who does")
	for range group {
		a := <-answers
		if a.err == nil {
			return a.server, a.secrets, nil
		}
		if !errors.Is(a.err, engine.ErrFollows) {
			err = a.err
		}
	}
	return engine.Server{}, secrets{}, fmt.Errorf("no server of the group leads: %w", err)
}

// member is what a server of a group is started with, nil without one.
func (b *Broker) member(row cf.DataServer, s secrets) *engine.Group {
	if row.Group == "" {
		return nil
	}
	n, _ := b.Nodes.Find(row.Node)
	g := &engine.Group{ID: row.Group, Member: n.Name, Address: n.Address, Token: s.token(), Ports: row.PeerPorts, HasData: row.HasData}
	for _, member := range b.State.Local().DataGroup(row) {
		if n, found := b.Nodes.Find(member.Node); found {
			g.Peers = append(g.Peers, n.Address)
		}
	}
	return g
}

// grant lets the servers of a group use Consul.
func (k *Keeper) grant(ctx context.Context, row cf.DataServer, g *engine.Group) error {
	var names []string
	for _, s := range k.store.Local().DataGroup(row) {
		if n, found := k.Nodes.Find(s.Node); found {
			names = append(names, n.Name)
		}
	}
	return k.Consul.Grant(ctx, g.ID, g.Token, names)
}

// revoke takes the rights of a group back when it ends: its first server does, once the others are gone.
func (k *Keeper) revoke(ctx context.Context, row cf.DataServer) error {
	v := k.store.Local()
	if row.Group == "" || len(v.DataGroup(row)) > 0 {
		return nil // another server has taken its place
	}
	for _, s := range v.DataServers() {
		switch {
		case s.Group == row.Group && s.GUID < row.GUID:
			return nil
		case s.Group == row.Group && s.GUID > row.GUID:
			return errors.New("other servers of its group are not gone yet")
		}
	}
	return k.Consul.Revoke(ctx, row.Group)
}

// anyNode are the ports of a group on any node: nobody else has them, and its servers may move.
func anyNode(row cf.DataServer) string {
	var out []string
	for _, port := range row.Ports() {
		out = append(out, dataservice.AnyNode(port))
	}
	return strings.Join(out, ",")
}

// inGroup is what a node keeps of a server of a group. One that has lost its disk may start without data.
func inGroup(s dataservice.Server, e Engine, row cf.DataServer) dataservice.Server {
	s.Group, s.HasData = row.Group, false
	if !e.Offering.Equal {
		s.AdminPort = row.AdminPort
	}
	return s
}

// token is the group's for Consul, which wants it to look like this.
func (s secrets) token() string { return uuid.NewSHA1(uuid.Nil, []byte(s.password("consul"))).String() }

// lost reports whether a server of a group has to be replaced: its node, or the role there, is gone for good.
func (b *Broker) lost(row cf.DataServer) bool {
	return row.Group != "" && !row.Leaving && !b.Nodes.Has(row.Node, row.Role)
}

// move replaces a lost server by one on another node, which gets the data from the rest of its group.
func (k *Keeper) move(ctx context.Context, e Engine, row cf.DataServer) error {
	group := k.store.Local().DataGroup(row)
	free := slices.DeleteFunc(k.Nodes.With(row.Role), func(n Node) bool {
		return slices.ContainsFunc(group, func(s cf.DataServer) bool { return s.Node == n.ID })
	})
	if len(free) == 0 {
		return fmt.Errorf("its data have one copy less than they should: give the role %s to another node", row.Role)
	}
	s, err := k.open(row)
	if err != nil {
		return err
	}
	to, err := k.newServer(ctx, "", e, row.PlanID, k.emptiest(free)[0], s.Seed, row.Group)
	if err != nil {
		return err
	}
	return state.MoveDataServer.Do(ctx, k.store, state.DataServerMove{From: row.GUID, To: to})
}

// spared reports whether a node may be lost with its server of a group: two others have the data.
func (b *Broker) spared(v *state.View, row cf.DataServer) bool {
	others := 0
	for _, s := range v.DataGroup(row) {
		if s.GUID != row.GUID && b.runs(s) {
			others++
		}
	}
	return row.Group != "" && others >= 2
}
