package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/rpcerr"
)

// How long a copy may take, and how often it is looked after.
const (
	copyWithin = 12 * time.Hour
	copyLook   = time.Second
	copyPlaced = 2 * time.Minute // until Nomad has found a place
)

// copyMemoryMB is for restic and the engine's tools. A server for one instance has its
// data in memory; so has the program that restores them.
const copyMemoryMB = 256

// backup adds a copy to those of b, and says so in b.
func (c *copier) backup(ctx context.Context, b *cf.Backups, keep int) error {
	v := c.State.Local()
	row, found := v.DataServerOf(b.GUID)
	e, known := c.engineOf(row.Service)
	if !found || !known {
		return errors.New("the service instance has no server")
	}
	ctx, cancel := context.WithTimeout(ctx, copyWithin)
	defer cancel()
	server, _, err := c.await(ctx, e, row, callWithin)
	if err != nil {
		return err
	}
	next, err := c.destination(ctx, b, row.Node)
	if err != nil {
		return err
	}
	at := c.Now().Truncate(time.Millisecond)
	r := run{
		program: engine.Backup, e: e, row: row, server: server, node: row.Node,
		Copy: engine.Copy{Credentials: server.Admin(engine.Instance{ID: b.GUID}), At: at, Keep: keep},
	}
	err = c.run(ctx, next, r)
	// A group outlives the disk that held its backups, and needs new ones.
	if row.Group != "" && errors.Is(err, rpcerr.Precondition) {
		c.failed(ctx, b, &b.Failed, "backup", fmt.Errorf("the earlier backups are lost, and new ones begin: %w", err))
		b.Copies, next.Copies, next.TestedAt = nil, nil, time.Time{}
		if err = c.put(ctx, b); err == nil {
			err = c.run(ctx, next, r)
		}
	}
	if err != nil {
		return err
	}
	old := *b
	next.Copies = append(slices.Clone(next.Copies), at)
	next.Copies = next.Copies[max(0, len(next.Copies)-keep):]
	*b = next
	if _, found := c.Nodes.Find(old.Node); found && old.Node != next.Node {
		return c.Nodes.RemoveServer(ctx, old.Node, dataservice.Removal{ID: b.GUID, Role: jobs.BackupsDir})
	}
	return nil
}

// destination returns b with the repository that the next copy goes to.
func (c *copier) destination(ctx context.Context, b *cf.Backups, node string) (next cf.Backups, err error) {
	next = *b
	if next.Store, _, err = c.BackupStore(b.GUID); err != nil {
		return next, fmt.Errorf("the place for backups: %w", err)
	}
	next.Node = ""
	if next.Store == "" {
		next.Node = node
	}
	if next.Store != b.Store || next.Node != b.Node {
		next.Copies = nil // a new place begins with this copy
	}
	if b.Password != nil {
		return next, nil
	}
	if next.Password, err = state.SealCredentials(c.Sealer, b.GUID, []byte(newPassword())); err != nil {
		return next, err
	}
	*b = next // recorded first: a copy that fails leaves a repository, too
	return next, c.put(ctx, b)
}

// restore replaces the data of an instance, which is made if there is none, by a copy.
func (c *copier) restore(ctx context.Context, b *cf.Backups, at time.Time, into, plan string) error {
	e, found := c.engineOf(b.Service)
	if !found {
		return fmt.Errorf("this release knows no service %s", b.Service)
	}
	ctx, cancel := context.WithTimeout(ctx, copyWithin)
	defer cancel()
	row, err := c.place(ctx, into, e, plan, c.apart(e, b.Node)...)
	if err != nil {
		return err
	}
	server, s, err := c.await(ctx, e, row, startsWithin)
	if err != nil {
		return err
	}
	i := engine.Instance{ID: into, Plan: e.plan(plan)}
	if into != b.GUID { // one that is there may be full, which a restore can mend
		if err := e.Provision(ctx, server, i); err != nil {
			return err
		}
	}
	// Who is over the limit could delete the old data and not write the new ones. It counts again in the end.
	free := i
	free.Plan.SizeMB = 0
	if _, err := e.Enforce(ctx, server, free); err != nil {
		return err
	}
	// This user stays as long as the instance: views and procedures may act in its name.
	user, err := e.Bind(ctx, server, free, engine.Binding{ID: into, Password: s.password(into)})
	if err != nil {
		return err
	}
	user.Host = server.Host // not the name of a group, which only apps resolve
	if clearer, must := e.Engine.(engine.Clearer); must {
		if err := clearer.Clear(ctx, server); err != nil {
			return err
		}
	}
	node := b.Node
	if _, found := c.Nodes.Find(node); !found || e.Offering.Files {
		node = row.Node // the copies are in S3, or on a disk that all nodes have mounted
	}
	err = c.run(ctx, *b, run{
		program: engine.Restore, e: e, row: row, server: server, node: node, into: into, Copy: engine.Copy{Credentials: user, At: at},
	})
	if err != nil {
		return err
	}
	_, err = e.Enforce(ctx, server, i)
	return err
}

// remove deletes all copies of an instance that is gone.
func (c *copier) remove(ctx context.Context, b *cf.Backups) error {
	var err error
	if _, found := c.Nodes.Find(b.Node); found {
		err = c.Nodes.RemoveServer(ctx, b.Node, dataservice.Removal{ID: b.GUID, Role: jobs.BackupsDir})
	} else if b.Store != "" {
		e, _ := c.engineOf(b.Service)
		if nodes := c.Nodes.With(e.Offering.Role); len(nodes) > 0 {
			err = c.run(ctx, *b, run{program: engine.Forget, e: e, node: nodes[0].ID})
		} else {
			err = errors.New("no node runs the role")
		}
		if len(b.Copies) == 0 {
			err = ctx.Err() // one try: the repository may never have been made
		}
	}
	if err == nil {
		return state.ForgetBackups.Do(ctx, c.State, state.Target{GUID: b.GUID, At: c.Now()})
	}
	c.failed(ctx, b, &b.Failed, "backup_removal", err)
	return c.put(ctx, b)
}

// run is a program on a repository of copies.
type run struct {
	program string
	e       Engine
	row     cf.DataServer // that it talks to
	server  engine.Server
	node    string // where it runs
	into    string // the instance that a restore fills
	engine.Copy
}

// repository tells a program where the backups are and how to open them.
func (c Config) repository(b cf.Backups, to *engine.Copy) error {
	password, err := state.OpenCredentials(c.Sealer, b.GUID, b.Password)
	to.Password, to.Repository = string(password), cmp.Or(b.Store, dataservice.DataMount)
	if err == nil && b.Store != "" {
		_, to.Store, err = c.BackupStore(b.GUID)
	}
	return err
}

// userOfCopies owns the backups and runs their programs.
func (e Engine) userOfCopies() int {
	if e.Offering.Files {
		return e.Offering.UID // it reads the files as their owner
	}
	return engine.UserOfCopies
}

// run runs a program until it has ended.
func (c *copier) run(ctx context.Context, b cf.Backups, r run) error {
	if err := c.repository(b, &r.Copy); err != nil {
		return err
	}
	r.Offering, r.CA, r.From.ID = r.e.Offering.Name, c.Authorities(), b.GUID
	user := r.e.userOfCopies()
	if r.e.Offering.Files {
		r.Credentials = engine.Credentials{}
	}
	if r.e.Offering.Definitions {
		r.server.Port = r.server.AdminPort
		r.Credentials = r.server.Admin(engine.Instance{ID: cmp.Or(r.into, b.GUID)})
	}
	files := dataservice.Server{
		ID: b.GUID, Role: jobs.BackupsDir, UID: user, Env: r.Env(), HasData: b.Store == "" && len(b.Copies) > 0,
	}
	if err := c.Nodes.PutServer(ctx, r.node, files); err != nil {
		return err
	}
	job := jobs.DataServer{
		GUID: b.GUID, Role: r.e.Offering.Role, Node: r.node, UID: user, Program: r.program, Image: c.Image(),
		MemoryMB: copyMemoryMB, Backups: true, Version: c.NewID(),
	}
	switch {
	case r.row.GUID == "": // it works on the copies alone
	case r.e.Offering.Files:
		job.Volume = r.row.GUID
	default:
		job.Reach = net.JoinHostPort(r.server.Host, strconv.Itoa(r.server.Port))
		job.MemoryMB += r.e.plan(r.row.PlanID).MemoryMB
	}
	err := c.once(ctx, job)
	if ctx.Err() == nil { // else the next Primary may have written its own
		files.Env = nil
		err = errors.Join(err, c.Nodes.PutServer(ctx, r.node, files))
	}
	return err
}

// once runs a job and waits for its end.
func (c *copier) once(ctx context.Context, job jobs.DataServer) error {
	late := time.Now().Add(copyPlaced)
	for {
		ended, status, err := c.Scheduler.Once(ctx, job)
		if ended && status != 0 {
			n, _ := c.Nodes.Find(job.Node)
			return fmt.Errorf("%w (on node %s)", engine.CopyError(status), n.Name)
		} else if ended {
			return err
		}
		if err == nil && time.Now().After(late) {
			if why := c.Scheduler.Why(ctx, job.GUID); why != "" {
				_, err := c.Scheduler.End(ctx, job.GUID)
				return errors.Join(errors.New(why), err)
			}
			late = time.Now().Add(copyPlaced)
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(copyLook):
		}
	}
}
