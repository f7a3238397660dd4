package broker

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"code.cloudfoundry.org/brokerapi/v13/domain"
	"code.cloudfoundry.org/brokerapi/v13/domain/apiresponses"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/services/engine"
)

func newPassword() string { return rand.Text() }

// task is what a developer asks for by parameters. The platform keeps it as the
// operation's token, where [Broker.Backup] finds it.
type task struct {
	ID   string `json:"id"`
	From string `json:"from"`           // the instance whose copy it is
	Copy string `json:"copy,omitempty"` // when it was made; "" makes a new one
	Into string `json:"into,omitempty"` // the instance that gets the data; "" for a backup alone
	Plan string `json:"plan,omitempty"` // of Into, the broker's id
}

func (t task) token() string {
	if t.ID == "" {
		return ""
	}
	text, _ := json.Marshal(t) // never fails
	return string(text)
}

// saved stands in place of the ID in cf.Backups while the task goes on with the copy that it begins with.
func (t task) saved() string { return t.ID + " saved" }

func parseTask(token string) (t task, found bool) {
	err := json.Unmarshal([]byte(token), &t)
	return t, err == nil && t.ID != ""
}

// taskOf returns what an operation waits for. Tokens of other brokers are none of ours.
func taskOf(v *state.View, op cf.ServiceOperation) (task, bool) {
	t, found := parseTask(op.Token)
	if !found || !op.Polling || op.Orphan() {
		return task{}, false
	}
	p, _ := v.ServicePlan(op.PlanGUID)
	o, _ := v.ServiceOffering(p.OfferingGUID)
	return t, o.BrokerGUID == GUID
}

// parameters are those that cf create-service and cf update-service take.
type parameters struct {
	Backup  bool   `json:"backup"`
	Restore string `json:"restore"` // a time
	Clone   string `json:"clone"`   // the name of a service instance in the same space
}

func parseParameters(raw json.RawMessage, e Engine) (p parameters, err error) {
	if len(raw) == 0 {
		return p, nil
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		return p, engine.Refuse(`parameters are {"clone": "NAME"} for cf create-service, {"restore": "TIME"} and {"backup": true} for cf update-service: %v`, err)
	}
	if !e.Offering.Copies && p != (parameters{}) {
		return p, engine.Refuse("the service %s has no backups", e.Offering.Name)
	}
	return p, nil
}

// cloned returns the task that fills a new instance.
func (b *Broker) cloned(id string, e Engine, d domain.ProvisionDetails) (task, error) {
	p, err := parseParameters(d.RawParameters, e)
	if err != nil || p == (parameters{}) {
		return task{}, err
	}
	if p.Clone == "" || p.Backup {
		return task{}, engine.Refuse(`a new service takes {"clone": "NAME"}, and with it {"restore": "TIME"}`)
	}
	v := b.State.Local()
	t := task{ID: b.NewID(), Into: id, Plan: d.PlanID}
	for _, i := range v.ServiceInstancesIn(d.SpaceGUID) {
		s, _ := v.DataServerOf(i.GUID)
		if i.Name == p.Clone && i.SpaceGUID == d.SpaceGUID && i.GUID != id && s.Service == e.Offering.Name {
			t.From = i.GUID
		}
	}
	if t.From != "" && p.Restore == "" {
		return t, nil // as it is now
	}
	if t.From == "" { // the last one that was deleted
		gone := slices.DeleteFunc(v.BackupsIn(d.SpaceGUID), func(b cf.Backups) bool {
			return b.Name != p.Clone || b.Service != e.Offering.Name || b.DeletedAt.IsZero() || len(b.Copies) == 0
		})
		if len(gone) == 0 {
			return t, engine.Refuse("there is no %s called %s in this space, and no backup of one", e.Offering.Name, p.Clone)
		}
		t.From = slices.MaxFunc(gone, func(x, y cf.Backups) int { return x.DeletedAt.Compare(y.DeletedAt) }).GUID
	}
	t.Copy, err = copyAt(v, t.From, cmp.Or(p.Restore, latest))
	return t, err
}

// changed returns the task of an update.
func (b *Broker) changed(id string, e Engine, d domain.UpdateDetails) (task, error) {
	p, err := parseParameters(d.RawParameters, e)
	if err != nil || p == (parameters{}) {
		return task{}, err
	}
	if p.Clone != "" {
		return task{}, engine.Refuse(`only a new service takes {"clone": "NAME"}`)
	}
	t := task{ID: b.NewID(), From: id}
	if p.Restore != "" {
		t.Into, t.Plan = id, cmp.Or(d.PlanID, d.PreviousValues.PlanID)
		t.Copy, err = copyAt(b.State.Local(), id, p.Restore)
	}
	return t, err
}

const latest = "latest"

// copyAt finds the last copy that was made until a time, which may be cut short. Times are UTC if they do not say.
func copyAt(v *state.View, instance, text string) (string, error) {
	b, _ := v.Backups(instance)
	if len(b.Copies) == 0 {
		return "", engine.Refuse("there is no backup yet")
	}
	if text == latest {
		return b.Latest().Format(time.RFC3339Nano), nil
	}
	for _, unit := range []struct {
		layout string
		d      time.Duration
	}{
		{time.RFC3339Nano, time.Millisecond}, {"2006-01-02T15:04:05", time.Second}, {"2006-01-02T15:04", time.Minute}, {"2006-01-02", 24 * time.Hour},
	} {
		t, err := time.Parse(unit.layout, strings.Replace(text, " ", "T", 1))
		if err != nil {
			continue
		}
		if found := b.Before(t.Add(unit.d - 1)); !found.IsZero() {
			return found.Format(time.RFC3339Nano), nil
		}
		return "", engine.Refuse("the oldest backup is of %s", b.Copies[0].Format(time.RFC3339))
	}
	return "", engine.Refuse(`%.40q is no time: write "2026-12-31T18:00" (UTC) or "latest"`, text)
}

// perform does what a developer asked for and keeps how it ended.
func (c *copier) perform(ctx context.Context, b *cf.Backups, t task) error {
	err := c.copies(ctx, b, t)
	if ctx.Err() != nil {
		return ctx.Err() // the next Primary begins again
	}
	b.Task, b.TaskError = t.ID, ""
	if err != nil {
		b.TaskError = err.Error()
	}
	return c.put(ctx, b)
}

func (c *copier) copies(ctx context.Context, b *cf.Backups, t task) error {
	at, _ := time.Parse(time.RFC3339Nano, t.Copy)
	wanted := slices.IndexFunc(b.Copies, at.Equal)
	if t.Copy != "" && wanted < 0 {
		return fmt.Errorf("the backup of %s was deleted meanwhile, as there are newer ones", at.Format(time.RFC3339))
	}
	// What is restored over can be had back, too. An earlier Primary that has seen to it may have begun to restore:
	// another copy would be of half of the data.
	if (t.Copy == "" || t.Into == t.From) && b.Task != t.saved() {
		keep := c.BackupPolicy().Copies + 1
		if wanted >= 0 {
			keep = max(keep, len(b.Copies)-wanted+1)
		}
		err := c.backup(ctx, b, keep)
		c.failed(ctx, b, &b.Failed, "backup", err)
		switch {
		case err == nil || t.Copy != "" && errors.Is(err, engine.ErrUnreadable): // then a restore is the remedy
		case t.Copy != "":
			return fmt.Errorf("nothing was restored, as the data that it would replace could not be backed up: %w", err)
		default:
			return err
		}
		b.Task = t.saved()
		if err := c.put(ctx, b); err != nil {
			return err
		}
	}
	if t.Copy == "" {
		at = b.Latest()
	}
	if t.Into == "" {
		return nil
	}
	return c.restore(ctx, b, at, t.Into, t.Plan)
}

// taskState tells the platform how far a task is.
func (b *Broker) taskState(t task) domain.LastOperation {
	row, _ := b.State.Local().Backups(t.From)
	switch {
	case row.Task != t.ID:
		return domain.LastOperation{State: domain.InProgress, Description: "data are being copied"}
	case row.TaskError != "":
		return domain.LastOperation{State: domain.Failed, Description: row.TaskError}
	}
	return domain.LastOperation{State: domain.Succeeded}
}

// GetInstance implements domain.ServiceBroker: what cf service NAME --params shows.
func (b *Broker) GetInstance(_ context.Context, id string, _ domain.FetchInstanceDetails) (domain.GetInstanceDetailsSpec, error) {
	v := b.State.Local()
	i, found := v.ServiceInstance(id)
	if !found {
		return domain.GetInstanceDetailsSpec{}, apiresponses.NewFailureResponse(errors.New("instance does not exist"), http.StatusNotFound, "fetch")
	}
	p, _ := v.ServicePlan(i.PlanGUID)
	o, _ := v.ServiceOffering(p.OfferingGUID)
	row, _ := v.Backups(id)
	shown := map[string]any{"backups": append([]time.Time{}, row.Copies...)}
	if !row.TestedAt.IsZero() {
		shown["restored_for_a_test"] = map[string]time.Time{"backup": row.Tested, "at": row.TestedAt}
	}
	for name, f := range map[string]cf.BackupFailure{"last_backup_failed": row.Failed, "last_test_failed": row.TestFailed} {
		if f.Why != "" {
			shown[name] = f
		}
	}
	return domain.GetInstanceDetailsSpec{ServiceID: o.BrokerID, PlanID: p.BrokerID, Parameters: shown}, nil
}
