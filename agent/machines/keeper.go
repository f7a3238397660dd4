package machines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Cluster is what the machines are nodes of.
type Cluster interface {
	// Policies returns the groups that are kept, by name.
	Policies(ctx context.Context) (map[string]Policy, error)
	Members(ctx context.Context) ([]Member, error)
	// SetGroup records which group a node's machine belongs to.
	SetGroup(ctx context.Context, name, group string) error
	// Retire moves a node's apps elsewhere; with an error the node goes on as before. With
	// undo it may run apps again.
	Retire(ctx context.Context, name string, undo bool) error
	// Remove takes a node out of the cluster, also one that answers.
	Remove(ctx context.Context, name string) error
}

// Member is a node of the cluster.
type Member struct {
	Name, Address string
	Group         string // as last given to SetGroup
	Up            bool
	Apps          bool // it takes apps, and Room is known
	Bound         bool // controllers and nodes with data: no cloud may end them by itself
	Room          Room
}

const (
	roundEvery = 15 * time.Second
	// lostAfter is how long a node must have been away, and its machine be gone, before it
	// is taken out of the cluster.
	lostAfter = 10 * time.Minute
)

// Keeper keeps the groups of a cluster in line with their policies while its node is the
// Primary.
type Keeper struct {
	cluster Cluster
	log     *slog.Logger
	now     func() time.Time
	driver  func(group string, p Policy) Driver

	groups map[string]*kept

	mu    sync.Mutex
	notes map[string]string // what was decided last, by group
}

// kept is what is remembered of a group.
type kept struct {
	name    string
	history History
	lost    map[string]time.Time // since when a node is down and its machine gone, by name
	said    string
}

// NewKeeper returns one that does nothing until Run.
func NewKeeper(c Cluster, log *slog.Logger, now func() time.Time) *Keeper {
	return &Keeper{cluster: c, log: log, now: now, driver: driverOf, groups: map[string]*kept{}}
}

// Notes returns a sentence for each group: how it is and what will be done.
func (k *Keeper) Notes() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []string
	for _, name := range slices.Sorted(maps.Keys(k.notes)) {
		out = append(out, "machines of "+name+": "+k.notes[name])
	}
	return out
}

// Run works until ctx, which ends with leadership, is done.
func (k *Keeper) Run(ctx context.Context) {
	k.groups = map[string]*kept{} // what was seen in an earlier term is old
	ticks := time.NewTicker(roundEvery)
	defer ticks.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticks.C:
			k.round(ctx)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notes = nil
}

// round looks at every group once.
func (k *Keeper) round(ctx context.Context) {
	policies, err := k.cluster.Policies(ctx)
	if err != nil {
		k.log.Warn("learn which groups of machines there are; will go on trying", "err", err)
		return
	}
	notes := map[string]string{}
	for name, p := range policies {
		g := k.groups[name]
		if g == nil {
			g = &kept{name: name, history: History{Changed: k.now()}}
			k.groups[name] = g
		}
		why, err := k.keep(ctx, g, p, k.driver(name, p))
		if err != nil {
			why = strings.TrimPrefix(why+"; will be tried again: "+err.Error(), "; ")
			if g.said != why && ctx.Err() == nil {
				k.log.Warn("keep a group of machines in line; will go on trying", "group", name, "err", err)
			}
		}
		g.said, notes[name] = why, why
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notes = notes
}

// keep looks at one group, and returns what operators should know.
func (k *Keeper) keep(ctx context.Context, g *kept, p Policy, d Driver) (string, error) {
	group, err := d.Group(ctx)
	if err != nil {
		return "", err
	}
	members, err := k.cluster.Members(ctx)
	if err != nil {
		return "", err
	}
	// Where apps find no room the group may have to grow: that does not wait for this.
	failed := errors.Join(k.forget(ctx, g, group, members), k.letGo(ctx, group, members, d))
	load := Load{Nodes: map[string]Room{}, Wanted: group.Wanted}
	ids := map[string]string{}
	for _, m := range members {
		i := slices.IndexFunc(group.Machines, func(v Machine) bool { return v.Address == m.Address && !v.Leaving })
		if i >= 0 && m.Up && m.Apps {
			load.Nodes[m.Name], ids[m.Name] = m.Room, group.Machines[i].ID
		}
	}
	decision := p.Decide(k.now(), load, &g.history)
	if p.DryRun {
		return decision.Why + " (dry run: the size stays)", failed
	}
	switch {
	case decision.Retire != "":
		k.log.Info("a machine is not needed any more", "node", decision.Retire, "why", decision.Why)
		failed = errors.Join(failed, k.shrink(ctx, decision.Retire, ids[decision.Retire], d))
	case decision.Want != group.Wanted:
		k.log.Info("ask for machines", "had", group.Wanted, "wanted", decision.Want, "why", decision.Why)
		failed = errors.Join(failed, d.Resize(ctx, decision.Want))
	}
	return decision.Why, failed
}

// shrink ends a node's machine after its apps have moved.
func (k *Keeper) shrink(ctx context.Context, name, id string, d Driver) error {
	if err := k.cluster.Retire(ctx, name, false); err != nil {
		return fmt.Errorf("%s stays: %w", name, err)
	}
	if err := d.End(ctx, id); err != nil {
		return errors.Join(err, k.cluster.Retire(ctx, name, true))
	}
	return k.cluster.Remove(ctx, name)
}

// letGo empties the machines that the cloud is about to end, all at once, because a spot
// instance has two minutes. One that cannot be emptied is held.
func (k *Keeper) letGo(ctx context.Context, group Group, members []Member, d Driver) error {
	var wg sync.WaitGroup
	failed := make([]error, len(group.Machines))
	for i, machine := range group.Machines {
		if !machine.Leaving {
			continue
		}
		wg.Go(func() {
			n := slices.IndexFunc(members, func(m Member) bool { return m.Address == machine.Address })
			if n >= 0 && members[n].Up {
				k.log.Info("the cloud ends a machine: its apps move first", "node", members[n].Name, "machine", machine.ID)
				err := k.cluster.Retire(ctx, members[n].Name, false)
				if err == nil {
					err = k.cluster.Remove(ctx, members[n].Name)
				}
				if err != nil {
					failed[i] = errors.Join(err, d.Hold(ctx, machine.ID))
					return
				}
			}
			failed[i] = d.Release(ctx, machine.ID)
		})
	}
	wg.Wait()
	return errors.Join(failed...)
}

// forget removes nodes that do not answer and whose machines have gone from the group. The cluster
// records each node's group, because the Primary may be lost together with the machine. A node that
// is only switched off, or in another group, stays.
func (k *Keeper) forget(ctx context.Context, g *kept, group Group, members []Member) (failed error) {
	now, lost := k.now(), map[string]time.Time{}
	for _, m := range members {
		exists := slices.ContainsFunc(group.Machines, func(v Machine) bool { return v.Address == m.Address })
		if exists && m.Group != g.name {
			failed = errors.Join(failed, k.cluster.SetGroup(ctx, m.Name, g.name))
		}
		if exists || m.Up || m.Bound || m.Group != g.name {
			continue
		}
		lost[m.Name] = cmp.Or(g.lost[m.Name], now)
		if now.Sub(lost[m.Name]) >= lostAfter {
			k.log.Info("take a node out of the cluster whose machine has gone", "node", m.Name)
			failed = errors.Join(failed, k.cluster.Remove(ctx, m.Name))
		}
	}
	g.lost = lost
	return failed
}
