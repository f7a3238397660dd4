package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/engine"
)

// Once plays the programs of a Copy: they find all that they need in the environment
// that the node was given.
func (c *cloud) Once(_ context.Context, s jobs.DataServer) (ended bool, status int, err error) {
	time.Sleep(time.Millisecond) // copies are known by their times
	err = c.effect(func() {
		env := map[string]string{}
		for _, kv := range c.files[s.GUID].Env {
			name, value, _ := strings.Cut(kv, "=")
			env[name] = value
		}
		if env["RESTIC_PASSWORD"] == "" || !s.Backups {
			c.t.Errorf("%s has no password for the copies: %+v", s.Program, s)
		}
		if to := env["SERVICE_HOST"] + ":" + env["SERVICE_PORT"]; s.Volume == "" && to != s.Reach {
			c.t.Errorf("%s connects to %s, and reaches only %s", s.Program, to, s.Reach)
		}
		instance, at := cmp.Or(s.Volume, env["SERVICE_NAME"]), s.GUID+" "+env["SERVICE_COPY"]
		if s.Program == engine.Backup {
			if status = c.ends; status == 0 {
				c.copies[at] = c.texts[instance]
			}
			return
		}
		text, found := c.copies[at]
		if !found {
			c.t.Errorf("copy %q is not in %v", at, slices.Collect(maps.Keys(c.copies)))
		}
		c.texts[instance] = text
	})
	return err == nil, status, err
}

func (c *cloud) text(instance, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.texts[engine.Instance{ID: instance}.Name()] = text
}

func (c *cloud) wantText(instance, want string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := c.texts[engine.Instance{ID: instance}.Name()]; got != want {
		c.t.Errorf("%s holds %q, want %q", instance, got, want)
	}
}

// update asks for an update with parameters.
func (c *cloud) update(name, parameters string) cf.Job {
	c.t.Helper()
	return c.do(cf.OfInstance, cf.OperationUpdate, name, state.ServiceStart{}, parameters)
}

func (c *cloud) clone(name, parameters string) cf.Job {
	c.t.Helper()
	return c.do(cf.OfInstance, cf.OperationCreate, name, state.ServiceStart{Instance: &cf.ServiceInstance{
		Resource: resource(name), Name: name, SpaceGUID: "space", Type: cf.ServiceManaged, PlanGUID: c.plan("own-free"),
	}}, parameters)
}

func (c *cloud) done(j cf.Job) {
	c.t.Helper()
	if j.State != cf.JobComplete {
		c.t.Fatal(j.Errors)
	}
}

// TestRestoreAndClone: a developer gets back what was there, also after a restore that was a mistake, and of a service that was
// deleted.
func TestRestoreAndClone(t *testing.T) {
	c := newCloud(t)
	c.policy = BackupPolicy{Copies: 2, KeepDays: 30}
	c.lead()
	c.done(c.create("a", "own-free"))
	c.text("a", "first")
	c.done(c.update("a", `{"backup": true}`))
	first, _ := c.store.Local().Backups("a")
	c.text("a", "second")
	c.done(c.update("a", `{"restore": "latest"}`))
	c.wantText("a", "first")
	c.done(c.update("a", `{"restore": "latest"}`)) // the copy that the first restore has made
	c.wantText("a", "second")

	c.done(c.clone("b", `{"clone": "a"}`))
	c.wantText("b", "second")
	c.done(c.do(cf.OfInstance, cf.OperationDelete, "a", state.ServiceStart{}))
	c.await("a's copies to be kept", func(v *state.View) bool { b, _ := v.Backups("a"); return !b.DeletedAt.IsZero() })
	c.done(c.clone("c", `{"clone": "a"}`))
	c.wantText("c", "second")

	for parameters, want := range map[string]string{
		`{"clone": "x"}`:   "no own called x",
		`{"restore": "x"}`: `a new service takes {"clone": "NAME"}`,
		`{"size": 5}`:      "parameters are",
		fmt.Sprintf(`{"clone": "a", "restore": %q}`, first.Copies[0].Add(-time.Hour).Format(time.RFC3339)): "the oldest backup is of",
	} {
		if j := c.clone("d", parameters); j.State != cf.JobFailed || !strings.Contains(fmt.Sprint(j.Errors), want) {
			t.Errorf("create with %s: %s %v, want %q", parameters, j.State, j.Errors, want)
		}
		c.do(cf.OfInstance, cf.OperationDelete, "d", state.ServiceStart{})
	}
}

// TestScheduledBackups: each instance is copied and the copy restored for a test, of which nothing stays; copies go some time
// after their instance.
func TestScheduledBackups(t *testing.T) {
	c := newCloud(t)
	c.policy, c.later = BackupPolicy{EveryHours: 24, Copies: 2, TestDays: 7}, time.Hour
	c.lead()
	c.done(c.create("a", "own-free"))
	c.await("a test", func(v *state.View) bool {
		b, _ := v.Backups("a")
		return len(b.Copies) == 1 && b.Tested.Equal(b.Latest()) && b.Scratch == ""
	})
	c.await("the test's server to go", func(v *state.View) bool { return len(v.DataServers()) == 1 })
	c.mu.Lock()
	if f := c.files["a"]; len(f.Env) > 0 {
		t.Errorf("the node keeps the secrets of copies: %v", f.Env)
	}
	c.mu.Unlock()
	c.done(c.do(cf.OfInstance, cf.OperationDelete, "a", state.ServiceStart{}))
	c.await("the copies to go", func(v *state.View) bool { return len(v.AllBackups()) == 0 })
	c.nothingLeft()
}

// TestFailedBackup: it is an event, and known until one goes well.
func TestFailedBackup(t *testing.T) {
	c := newCloud(t)
	c.policy, c.ends = BackupPolicy{Copies: 1}, 11
	c.lead()
	c.done(c.create("a", "own-free"))
	if j := c.update("a", `{"backup": true}`); j.State != cf.JobFailed || !strings.Contains(fmt.Sprint(j.Errors), "could not be read from the server") {
		t.Errorf("%s: %v", j.State, j.Errors)
	}
	v := c.store.Local()
	if b, _ := v.Backups("a"); b.Failed.Why == "" || len(b.Copies) > 0 {
		t.Errorf("%+v", b)
	}
	if !slices.ContainsFunc(v.AuditEvents(), func(e cf.AuditEvent) bool {
		return e.Type == "audit.service_instance.backup_failed" && e.Target.GUID == "a" && json.Valid(e.Data)
	}) {
		t.Errorf("no event: %+v", v.AuditEvents())
	}
	c.mu.Lock()
	c.ends = 0
	c.mu.Unlock()
	c.done(c.update("a", `{"backup": true}`))
	if b, _ := c.store.Local().Backups("a"); b.Failed.Why != "" || len(b.Copies) != 1 {
		t.Errorf("%+v", b)
	}
}

// TestDeletedAfterFailedBackup: neither the files of the attempt nor the warning stay.
func TestDeletedAfterFailedBackup(t *testing.T) {
	c := newCloud(t)
	c.policy, c.ends = BackupPolicy{Copies: 1}, 11
	c.lead()
	c.done(c.create("a", "own-free"))
	if j := c.update("a", `{"backup": true}`); j.State != cf.JobFailed {
		t.Fatal(j.State)
	}
	c.done(c.do(cf.OfInstance, cf.OperationDelete, "a", state.ServiceStart{}))
	c.await("the row to go", func(v *state.View) bool { return len(v.AllBackups()) == 0 })
	c.nothingLeft()
}

// TestPrimaryKilledWhileCloning: the next one goes on, and the copy is whole.
func TestPrimaryKilledWhileCloning(t *testing.T) {
	for at, more := 1, true; more; at++ {
		instantly(t, fmt.Sprint(at), func(t *testing.T) {
			c := newCloud(t)
			c.policy = BackupPolicy{Copies: 2}
			c.lead()
			c.done(c.create("a", "own-free"))
			c.text("a", "first")
			c.mu.Lock()
			c.killAt = c.calls + at
			c.mu.Unlock()
			c.done(c.clone("b", `{"clone": "a"}`))
			c.wantText("b", "first")
			c.mu.Lock()
			more = c.calls >= c.killAt
			c.killAt = 0
			c.mu.Unlock()
			for _, name := range []string{"a", "b"} {
				c.done(c.do(cf.OfInstance, cf.OperationDelete, name, state.ServiceStart{}))
			}
			c.await("the copies to go", func(v *state.View) bool { return len(v.AllBackups()) == 0 })
			c.nothingLeft()
		})
	}
}

// TestPrimaryKilledWhileRestoring: what was there before can still be had back.
func TestPrimaryKilledWhileRestoring(t *testing.T) {
	for at, more := 1, true; more; at++ {
		instantly(t, fmt.Sprint(at), func(t *testing.T) {
			c := newCloud(t)
			c.policy = BackupPolicy{Copies: 1}
			c.lead()
			c.done(c.create("a", "own-free"))
			c.text("a", "first")
			c.done(c.update("a", `{"backup": true}`))
			c.text("a", "second")
			c.mu.Lock()
			c.killAt = c.calls + at
			c.mu.Unlock()
			c.done(c.update("a", `{"restore": "latest"}`))
			c.wantText("a", "first")
			c.mu.Lock()
			more = c.calls >= c.killAt
			c.killAt = 0
			c.mu.Unlock()
			c.done(c.update("a", `{"restore": "latest"}`))
			c.wantText("a", "second")
		})
	}
}

// TestRestoreWithoutBackup: data that cannot be read any more are replaced all the same, others only once there is a copy.
func TestRestoreWithoutBackup(t *testing.T) {
	for status, want := range map[int]string{11: "first", 12: "second"} {
		c := newCloud(t)
		c.policy = BackupPolicy{Copies: 2}
		c.lead()
		c.done(c.create("a", "own-free"))
		c.text("a", "first")
		c.done(c.update("a", `{"backup": true}`))
		c.text("a", "second")
		c.mu.Lock()
		c.ends = status
		c.mu.Unlock()
		j := c.update("a", `{"restore": "latest"}`)
		if refused := strings.Contains(fmt.Sprint(j.Errors), "nothing was restored"); refused != (want == "second") {
			t.Errorf("the backup ends with %d: %s %v", status, j.State, j.Errors)
		}
		c.wantText("a", want)
	}
}

// TestClonesAtOnce: each of them ends, though one row says how the last one went.
func TestClonesAtOnce(t *testing.T) {
	c := newCloud(t)
	c.policy = BackupPolicy{Copies: 2}
	c.lead()
	c.done(c.create("a", "own-free"))
	c.text("a", "first")
	ended := make(chan cf.Job)
	names := []string{"b", "c", "d"}
	for _, name := range names {
		go func() { ended <- c.clone(name, `{"clone": "a"}`) }()
	}
	for range names {
		c.done(<-ended)
	}
	for _, name := range names {
		c.wantText(name, "first")
	}
}

// TestBackupOfDirectory: what is on the disk of a node is restored there.
func TestBackupOfDirectory(t *testing.T) {
	c := newCloud(t)
	c.nodes = nodes(3)
	c.policy = BackupPolicy{Copies: 2, KeepDays: 30}
	c.lead()
	c.done(c.create("a", "stackato-filesystem-free"))
	a, _ := c.store.Local().DataServerOf("a")
	c.mu.Lock()
	c.texts[a.GUID] = "first"
	c.mu.Unlock()
	for _, name := range []string{"b", "c", "d"} {
		c.done(c.do(cf.OfInstance, cf.OperationCreate, name, state.ServiceStart{Instance: &cf.ServiceInstance{
			Resource: resource(name), Name: name, SpaceGUID: "space", Type: cf.ServiceManaged, PlanGUID: c.plan("stackato-filesystem-free"),
		}}, `{"clone": "a"}`))
		s, _ := c.store.Local().DataServerOf(name)
		c.mu.Lock()
		if c.texts[s.GUID] != "first" || s.Node != a.Node {
			t.Errorf("%s on %s holds %q", name, s.Node, c.texts[s.GUID])
		}
		c.mu.Unlock()
	}
}

func TestRestoreIntoGroup(t *testing.T) {
	c := newCloud(t)
	c.nodes, c.policy = nodes(3), BackupPolicy{Copies: 5}
	c.lead()
	c.done(c.create("a", "shared-thrice"))
	c.text("a", "first")
	c.done(c.update("a", `{"backup": true}`))
	c.text("a", "second")
	c.done(c.update("a", `{"restore": "latest"}`))
	c.wantText("a", "first")
}

// TestBackupsLostWithDisk: a group gets new ones, and an event says so. A single server waits for the disk, as for its data.
func TestBackupsLostWithDisk(t *testing.T) {
	for plan, want := range map[string]string{"shared-thrice": cf.JobComplete, "own-free": cf.JobFailed} {
		instantly(t, plan, func(t *testing.T) {
			c := newCloud(t)
			c.nodes, c.policy = nodes(3), BackupPolicy{Copies: 5}
			c.lead()
			c.done(c.create("a", plan))
			c.done(c.update("a", `{"backup": true}`))
			c.mu.Lock()
			delete(c.files, "a")
			c.mu.Unlock()
			j := c.update("a", `{"backup": true}`)
			v := c.store.Local()
			if b, _ := v.Backups("a"); j.State != want || len(b.Copies) != 1 {
				t.Errorf("%s %v, copies %v", j.State, j.Errors, b.Copies)
			}
			if !slices.ContainsFunc(v.AuditEvents(), func(e cf.AuditEvent) bool { return e.Type == "audit.service_instance.backup_failed" }) {
				t.Error("no event")
			}
		})
	}
}
