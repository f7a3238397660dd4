package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// BackupPolicy is the setting services/backups.
type BackupPolicy struct {
	EveryHours int `json:"every_hours"` // between two copies of an instance; 0 is never
	Copies     int `json:"copies"`      // that are kept of each
	TestDays   int `json:"test_days"`   // between two tests whether they can be restored; 0 is never
	KeepDays   int `json:"keep_days"`   // that copies outlive their instance
}

// ParseBackupPolicy reads the setting; what it does not name is as released.
func ParseBackupPolicy(setting []byte) BackupPolicy {
	p := BackupPolicy{EveryHours: 24, Copies: 14, TestDays: 7, KeepDays: 30}
	_ = json.Unmarshal(setting, &p) // it was checked when it was set
	return p
}

// Pauses of backups.
const (
	firstBackup = 10 * time.Minute // after the instance was made
	backupRetry = time.Hour
	backupLook  = time.Minute
	backupsOnce = 2 // copies at the same time
)

// copier makes and tests backups. The Primary runs one, which alone writes their rows.
type copier struct {
	*Broker // its state is that of the term

	mu    sync.Mutex
	taken map[string]bool // instances whose copies are worked on
	freed chan struct{}   // is closed when there is one less
}

// Backup copies service instances and tests the copies, when that is due or a developer
// asks for it, until ctx is done. The Primary runs it with its term.
func (b *Broker) Backup(ctx context.Context, term uint64) error {
	config := b.Config
	config.State = b.State.AsTerm(term)
	c := &copier{Broker: New(config), taken: map[string]bool{}, freed: make(chan struct{})}
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	places := make(chan struct{}, backupsOnce)
	for {
		var due []work
		look, stop := context.WithTimeout(ctx, backupLook)
		_ = c.State.Await(look, func(v *state.View) bool { // its error is that the time is over
			due = c.due(v)
			return len(due) > 0
		})
		stop()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for _, w := range due {
			c.take(w.GUID, true)
			all.Go(func() {
				defer c.take(w.GUID, false)
				c.work(ctx, w, places)
			})
		}
	}
}

func (c *copier) take(guid string, taken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.taken[guid] = taken
	if !taken {
		close(c.freed)
		c.freed = make(chan struct{})
	}
}

// work is what is next for the backups of an instance.
type work struct {
	cf.Backups
	asked bool // by a developer, who waits
	do    func(context.Context, *cf.Backups) error
}

// work does it when there is a place. Its error is that the state could not be changed.
func (c *copier) work(ctx context.Context, w work, places chan struct{}) {
	if !w.asked {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
		case <-ctx.Done():
			return
		}
	}
	if err := w.do(ctx, &w.Backups); err != nil && ctx.Err() == nil {
		c.Logger.Warn("backups of a service instance could not be recorded; they are tried again", "instance", w.GUID, "err", err)
		select {
		case <-time.After(backupLook):
		case <-ctx.Done():
		}
	}
}

// due returns what there is to do, for each instance one thing at most.
func (c *copier) due(v *state.View) []work {
	c.mu.Lock()
	defer c.mu.Unlock()
	v.TouchChannel(c.freed)
	var out []work
	add := func(w work) {
		if !c.taken[w.GUID] && !slices.ContainsFunc(out, func(o work) bool { return o.GUID == w.GUID }) {
			out = append(out, w)
		}
	}
	var tasks []task
	for _, op := range v.OpenServiceOperations() {
		if t, ours := taskOf(v, op); ours {
			tasks = append(tasks, t)
		}
	}
	for _, t := range tasks {
		b := c.backups(v, t.From)
		// How the last one ended stands in the row until the platform has asked for it.
		if !slices.ContainsFunc(tasks, func(t task) bool { return t.ID == b.Task }) {
			add(work{b, true, func(ctx context.Context, b *cf.Backups) error { return c.perform(ctx, b, t) }})
		}
	}
	p, now := c.BackupPolicy(), c.Now()
	for _, s := range v.DataServers() {
		if e, _ := c.engineOf(s.Service); !e.Offering.Copies || !s.HasData || s.Leaving || !c.runs(s) {
			continue
		}
		for _, id := range s.Instances {
			i, found := v.ServiceInstance(id)
			b := c.backups(v, id)
			switch {
			case !found: // a test restores into it, or it is being removed
			case p.EveryHours > 0 && now.After(nextBackup(i, b, p)):
				add(work{b, false, c.scheduled})
			case p.TestDays > 0 && len(b.Copies) > 0 && now.After(b.TestedAt.AddDate(0, 0, p.TestDays)) && now.After(b.TestFailed.At.Add(backupRetry)):
				add(work{b, false, c.test})
			}
		}
	}
	for _, b := range v.AllBackups() {
		if _, found := v.ServiceInstance(b.GUID); found {
			continue
		}
		if b.DeletedAt.IsZero() {
			add(work{b, false, func(ctx context.Context, b *cf.Backups) error {
				b.DeletedAt, b.Scratch = c.Now(), ""
				b.Failed, b.TestFailed = cf.BackupFailure{}, cf.BackupFailure{} // no later attempt would clear them
				return c.put(ctx, b)
			}})
		} else if !now.Before(b.DeletedAt.AddDate(0, 0, p.KeepDays)) && now.After(b.Failed.At.Add(backupRetry)) {
			add(work{b, false, c.remove})
		}
	}
	return out
}

func nextBackup(i cf.ServiceInstance, b cf.Backups, p BackupPolicy) time.Time {
	next := i.CreatedAt.Add(firstBackup)
	if last := b.Latest(); !last.IsZero() {
		next = last.Add(time.Duration(p.EveryHours) * time.Hour)
	}
	if again := b.Failed.At.Add(backupRetry); again.After(next) {
		return again
	}
	return next
}

// backups returns the row of an instance, or a new one, with its name of today. Whoever
// used its scratch instance has ended: there is one work for an instance at a time.
func (c *copier) backups(v *state.View, instance string) cf.Backups {
	b, found := v.Backups(instance)
	if !found {
		b.Resource = cf.Resource{GUID: instance, CreatedAt: c.Now()}
	}
	b.Scratch = ""
	if i, found := v.ServiceInstance(instance); found {
		s, _ := v.DataServerOf(instance)
		p, _ := v.ServicePlan(i.PlanGUID)
		b.Name, b.SpaceGUID, b.Service, b.PlanID = i.Name, i.SpaceGUID, s.Service, p.BrokerID
	}
	return b
}

func (c *copier) put(ctx context.Context, b *cf.Backups) error {
	b.UpdatedAt = c.Now()
	return state.PutBackups.Do(ctx, c.State, *b)
}

// scheduled makes a copy because it is time.
func (c *copier) scheduled(ctx context.Context, b *cf.Backups) error {
	c.failed(ctx, b, &b.Failed, "backup", c.backup(ctx, b, c.BackupPolicy().Copies))
	return c.put(ctx, b)
}

// test restores the last copy into an instance of its own, which the Keeper removes as
// soon as the row does not name it any more.
func (c *copier) test(ctx context.Context, b *cf.Backups) error {
	b.Scratch = c.NewID()
	if err := c.put(ctx, b); err != nil {
		return err
	}
	err := c.restore(ctx, b, b.Latest(), b.Scratch, b.PlanID)
	if err == nil {
		b.TestedAt, b.Tested = c.Now(), b.Latest()
	}
	c.failed(ctx, b, &b.TestFailed, "backup_test", err)
	b.Scratch = ""
	return c.put(ctx, b)
}

// failed notes how an attempt went; a failure becomes an event, too.
func (c *copier) failed(ctx context.Context, b *cf.Backups, f *cf.BackupFailure, what string, err error) {
	*f = cf.BackupFailure{}
	if err == nil || ctx.Err() != nil {
		return
	}
	*f = cf.BackupFailure{At: c.Now(), Why: err.Error()}
	c.Logger.Warn("a backup failed", "what", what, "service", b.Service, "instance", b.GUID, "name", b.Name, "err", err)
	space, _ := c.State.Local().Space(b.SpaceGUID)
	data, _ := json.Marshal(map[string]string{"reason": err.Error()}) // never fails
	err = state.RecordEvent.Do(ctx, c.State, cf.AuditEvent{
		Resource: cf.Resource{GUID: c.NewID(), CreatedAt: c.Now(), UpdatedAt: c.Now()}, Type: "audit.service_instance." + what + "_failed",
		Actor:  cf.EventParty{GUID: GUID, Type: "service_broker", Name: "stackato"},
		Target: cf.EventParty{GUID: b.GUID, Type: "service_instance", Name: b.Name}, SpaceGUID: b.SpaceGUID, OrgGUID: space.OrgGUID, Data: data,
	})
	if err != nil && ctx.Err() == nil {
		c.Logger.Warn("the event of a failed backup could not be written", "instance", b.GUID, "err", err)
	}
}

// FailedBackups says, for people, of which service instances the last backup or test failed.
func FailedBackups(v *state.View, most int) []string {
	var out []string
	for _, b := range v.AllBackups() {
		what, f := "the last backup of", b.Failed
		if f.Why == "" {
			what, f = "the last test of a backup of", b.TestFailed
		}
		if f.Why != "" {
			space, _ := v.Space(b.SpaceGUID)
			org, _ := v.Organization(space.OrgGUID)
			out = append(out, fmt.Sprintf("%s %s %s (org %s, space %s) failed: %s", what, b.Service, b.Name, org.Name, space.Name, f.Why))
		}
	}
	slices.Sort(out)
	return out[:min(len(out), most)]
}
