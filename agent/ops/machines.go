package ops

import (
	"context"

	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/local"
	"github.com/stackato/stackato/agent/machines"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/peers"
)

// machineCluster implements machines.Cluster by what operators can do, too.
type machineCluster struct{ nodes }

// Machines returns this node's cluster as the keeper of machines sees it.
func (o Operations) Machines() machines.Cluster { return machineCluster{o.nodes} }

// Policies implements machines.Cluster.
func (b machineCluster) Policies(ctx context.Context) (map[string]machines.Policy, error) {
	r, err := b.member()
	if err != nil {
		return nil, err
	}
	resp, err := peers.Ask(ctx, r.Peers, cluster.MethodSettings, &cluster.SettingsRequest{Prefix: cluster.SettingMachineGroups})
	if err != nil || len(resp.Settings) == 0 {
		return nil, err
	}
	return machines.Policies(resp.Settings[0].Value)
}

// Members implements machines.Cluster.
func (b machineCluster) Members(ctx context.Context) ([]machines.Member, error) {
	r, _, err := b.controllerOnly()
	if err != nil {
		return nil, err
	}
	rooms, err := r.Controller.Cloud.Room(ctx)
	if err != nil {
		return nil, err
	}
	var out []machines.Member
	for _, n := range r.Peers.Assignment().Nodes {
		up, _ := r.Peers.Alive(n.ID)
		room, known := rooms[string(n.ID)]
		out = append(out, machines.Member{
			Name: n.Name, Address: n.Address, Group: n.Group, Up: up || n.ID == r.Peers.Self.ID, Room: room,
			Apps:  known && !n.Retiring && n.Roles.Without(n.StoppedRoles).Has(node.DEA),
			Bound: n.Roles.HasAny(node.DataServices().With(node.NewRoleSet(node.Controller))),
		})
	}
	return out, nil
}

// SetGroup implements machines.Cluster.
func (b machineCluster) SetGroup(ctx context.Context, name, group string) error {
	_, err := b.updateNode(ctx, name, cluster.NodeUpdate{Group: group})
	return err
}

// Retire implements machines.Cluster.
func (b machineCluster) Retire(ctx context.Context, name string, undo bool) error {
	return b.NodeRetire(ctx, local.NodeRetireRequest{Node: name, Undo: undo}, func(local.Step) {})
}

// Remove implements machines.Cluster.
func (b machineCluster) Remove(ctx context.Context, name string) error {
	return b.NodeRemove(ctx, local.NodeRemoveRequest{Node: name, Force: true}, func(local.Step) {})
}
