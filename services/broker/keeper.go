package broker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
)

// Pauses between two looks at a server, unless its row changes before.
const (
	keepEvery  = time.Minute
	retryFirst = time.Second // after an error, then doubled
	retryMax   = 10 * time.Second
)

// Keeper brings nodes and Nomad in line with the rows of servers, and holds
// instances to the size of their plans. The Primary runs one.
type Keeper struct {
	*Broker
	store *state.Store // of the term

	mu   sync.Mutex
	kept map[string]bool // servers with a goroutine

	turns sync.Map // by service, or by its backend: a channel as the lock of its groups: one server changes at a time

	behind singleflight.Group // of [Keeper.backend]
}

// Keep runs a Keeper with the Primary's term until ctx is done.
func (b *Broker) Keep(ctx context.Context, term uint64) error {
	b.troubles.Clear() // of a former term
	k := &Keeper{Broker: b, store: b.State.AsTerm(term), kept: map[string]bool{}}
	ctx, cancel := context.WithCancel(ctx)
	var servers sync.WaitGroup
	defer servers.Wait()
	defer cancel()
	for {
		err := k.store.Watch(ctx, func(v *state.View) {
			for _, s := range v.DataServers() {
				if k.take(s.GUID) {
					servers.Go(func() { k.keep(ctx, s.GUID) })
				}
			}
		})
		if err != nil {
			return err
		}
	}
}

func (k *Keeper) take(guid string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	taken := k.kept[guid]
	k.kept[guid] = true
	return !taken
}

// keep keeps one server in line until its row is gone.
func (k *Keeper) keep(ctx context.Context, guid string) {
	for pause := retryFirst; ctx.Err() == nil; {
		row, found := k.store.Local().DataServer(guid)
		if !found {
			k.troubles.Delete(guid)
			return // a GUID never comes again
		}
		runs, image := k.runs(row), k.wantedImage(row)
		err := k.bring(ctx, row, runs)
		if err == nil {
			pause = keepEvery
			k.troubles.Delete(guid)
		} else if ctx.Err() == nil {
			pause = min(2*pause, retryMax)
			if was, _ := k.troubles.Swap(guid, err.Error()); was != err.Error() {
				k.Logger.Warn("a server of a data service is not as it should be; it is tried again",
					"service", row.Service, "server", guid, "node", row.Node, "err", err)
			}
		}
		wait, cancel := context.WithTimeout(ctx, pause)
		_ = k.store.Await(wait, func(v *state.View) bool { // its error is that the time is over
			v.TouchChannel(k.Nodes.Changed()) // each time: a closed one would not wait
			now, found := v.DataServer(guid)
			return !found || !now.UpdatedAt.Equal(row.UpdatedAt) || k.runs(row) != runs || k.wantedImage(row) != image ||
				err == nil && runs && forgotten(v, row) != ""
		})
		cancel()
		if pause == keepEvery {
			pause = retryFirst
		}
	}
}

// runs reports whether the server's node does the work of its role now.
func (b *Broker) runs(row cf.DataServer) bool {
	return slices.ContainsFunc(b.Nodes.With(row.Role), func(n Node) bool { return n.ID == row.Node })
}

func (k *Keeper) bring(ctx context.Context, row cf.DataServer, runs bool) error {
	e, found := k.engineOf(row.Service)
	id := forgotten(k.store.Local(), row)
	switch {
	case row.Leaving:
		return k.remove(ctx, row)
	case id != "" && (len(row.Instances) == 1 || !row.HasData): // whether the server can run or not
		return k.release(ctx, e, row, id)
	case found && k.lost(row):
		return k.move(ctx, e, row)
	case !runs: // Nomad would leave it running; its data stay
		_, err := k.Scheduler.End(ctx, row.GUID)
		return err
	case !found:
		return fmt.Errorf("this release knows no service %s", row.Service)
	}
	if !row.Shared && e.plan(row.PlanID).Name == "" {
		return fmt.Errorf("it runs on as it was started: the setting services/plans has no plan %s any more, which says how much memory it may use; add the plan again", row.PlanID)
	}
	if e.Offering.Files {
		return k.keepFiles(ctx, e, row)
	}
	row, err := k.renewed(ctx, row)
	if err != nil {
		return err
	}
	process, err := k.process(e, row)
	if err != nil {
		return err
	}
	job := jobs.DataServer{
		GUID: row.GUID, Role: row.Role, Node: row.Node, UID: e.Offering.UID, Program: e.Offering.Command(),
		Image: k.imageFor(row), Ports: row.Ports(), MemoryMB: process.Limits.MemoryMB,
	}
	if e.Offering.Backend != "" {
		if process.Backend, job.Reach, err = k.backend(ctx, e, row); err != nil {
			return fmt.Errorf("%s behind it: %w", e.Offering.Backend, err)
		}
		job.Names = row.Group != "" // then it is a group, too
	}
	env := process.Env()
	slices.Sort(env) // so that the same is the same
	job.Version = version(env)
	files := dataservice.Server{ID: row.GUID, Role: row.Role, UID: e.Offering.UID, Port: row.Port, Env: env, HasData: row.HasData, LimitMB: diskLimitMB(process.Limits)}
	if row.Group != "" {
		if err := k.grant(ctx, row, process.Group); err != nil {
			return err
		}
		job.Consul = true
		job.Reach = strings.Trim(job.Reach+","+anyNode(row), ",")
		files = inGroup(files, e, row)
	}
	if err := k.Nodes.PutServer(ctx, row.Node, files); err != nil {
		return err
	}
	err = k.start(ctx, e, row, job)
	if err != nil || !row.HasData {
		return err
	}
	return k.enforce(ctx, e, row)
}

// version is another one when a server has to be restarted with its new environment.
func version(env []string) string {
	env = slices.DeleteFunc(slices.Clone(env), func(variable string) bool { return !engine.Restarts(variable) })
	sum := sha256.Sum256([]byte(strings.Join(env, "\n")))
	return hex.EncodeToString(sum[:6])
}

// enforceWithin bounds the look at one instance, so that there is time for the others.
const enforceWithin = callWithin / 3

// enforce looks at the instances of a server: it releases those that the platform
// was told to forget, and holds the others to their size. What is wrong with one
// does not matter to the others.
func (k *Keeper) enforce(ctx context.Context, e Engine, row cf.DataServer) error {
	ctx, cancel := context.WithTimeout(ctx, callWithin)
	defer cancel()
	v := k.store.Local()
	group := v.DataGroup(row)
	if len(group) > 0 && group[0].GUID != row.GUID {
		return nil // one look for the group
	}
	server, _, err := k.leader(ctx, e, row)
	if err != nil {
		return err
	}
	if id := forgotten(v, row); id != "" {
		if err = k.release(ctx, e, row, id); err == nil {
			return nil // the row has changed: the next look is now
		}
		err = fmt.Errorf("remove instance %s: %w", id, err)
	}
	for _, id := range row.Instances {
		plan := k.planOf(v, e, id)
		if plan.Name == "" || restoring(v, id) {
			continue
		}
		one, end := context.WithTimeout(ctx, enforceWithin)
		u, failed := e.Enforce(one, server, engine.Instance{ID: id, Plan: plan})
		end()
		if failed == nil && row.Group != "" && u.Copies < len(group) {
			failed = fmt.Errorf("only %d of %d servers have all data: keep their nodes until all have them", u.Copies, len(group))
		}
		if failed != nil && err == nil { // the first one is enough to find out
			err = fmt.Errorf("instance %s: %w", id, failed)
		}
	}
	return err
}

// restoring reports whether an instance gets the data of a backup now. It may hold the
// old and the new ones for some time; [copier.restore] looks at its size in the end.
func restoring(v *state.View, id string) bool {
	op, _ := v.ServiceOperation(id)
	t, ours := taskOf(v, op)
	return ours && t.Into == id || v.Scratch(id)
}

// forgotten returns an instance on a server that the platform was told to forget, ""
// if there is none.
func forgotten(v *state.View, row cf.DataServer) string {
	for _, id := range row.Instances {
		_, found := v.ServiceInstance(id)
		if _, used := v.DataFront(id); used {
			found = true
		}
		if op, _ := v.ServiceOperation(id); !found && op.Open == "" && !v.Scratch(id) {
			return id
		}
	}
	return ""
}

// planOf is the plan of what lives on a server: a service instance, or a server of
// another service that keeps its data there.
func (b *Broker) planOf(v *state.View, e Engine, id string) engine.Plan {
	if s, found := v.DataFront(id); found {
		front, _ := b.engineOf(s.Service)
		return front.plan(s.PlanID)
	}
	i, _ := v.ServiceInstance(id)
	p, _ := v.ServicePlan(i.PlanGUID)
	return e.plan(p.BrokerID)
}

// release removes an instance that nobody will ask to remove.
func (k *Keeper) release(ctx context.Context, e Engine, row cf.DataServer, id string) error {
	if len(row.Instances) > 1 && row.HasData {
		server, _, err := k.leader(ctx, e, row)
		if err == nil {
			err = e.Deprovision(ctx, server, engine.Instance{ID: id})
		}
		if err != nil {
			return err
		}
	}
	_, err := state.ChangeDataServer.Do(ctx, k.store, state.DataServerChange{GUID: row.GUID, Release: id, At: k.Now()})
	return err
}

// remove ends a server, then deletes its data, then forgets it.
func (k *Keeper) remove(ctx context.Context, row cf.DataServer) error {
	ended, err := k.Scheduler.End(ctx, row.GUID)
	if err != nil {
		return err
	}
	if _, found := k.Nodes.Find(row.Node); found {
		if !ended {
			return errors.New("its container has not ended yet")
		}
		if err := k.Nodes.RemoveServer(ctx, row.Node, dataservice.Removal{ID: row.GUID, Role: row.Role}); err != nil {
			return err
		}
	}
	if err := k.revoke(ctx, row); err != nil {
		return err
	}
	return state.ForgetDataServer.Do(ctx, k.store, state.Target{GUID: row.GUID, At: k.Now()})
}

// On lists the service instances on a node that need one of the roles, for people.
func (b *Broker) On(ctx context.Context, node string, roles []string) ([]string, error) {
	v, err := b.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, s := range v.DataServersOn(node) {
		if !slices.Contains(roles, s.Role) || b.spared(v, s) {
			continue
		}
		for _, guid := range s.Instances {
			if front, found := v.DataFront(guid); found && len(front.Instances) > 0 {
				guid = front.Instances[0]
			}
			i, found := v.ServiceInstance(guid)
			if !found { // a test of a backup
				continue
			}
			space, _ := v.Space(i.SpaceGUID)
			org, _ := v.Organization(space.OrgGUID)
			out = append(out, fmt.Sprintf("%s %s (org %s, space %s)", s.Service, i.Name, org.Name, space.Name))
		}
	}
	slices.Sort(out)
	if len(out) > mostNamed {
		out = append(out[:mostNamed], fmt.Sprintf("and %d more", len(out)-mostNamed))
	}
	return out, nil
}

// mostNamed bounds a list of instances in a message.
const mostNamed = 10
