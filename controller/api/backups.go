package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/stackato/stackato/controller/auth"
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// describeDataService is the message that cf service NAME shows while nothing else is going on: the limits of the plan and
// the age of backups. cf has no other place for them. It is "" for services of other brokers.
func (r *request) describeDataService(i cf.ServiceInstance, p cf.ServicePlan) string {
	var sentences []string
	var plan struct{ Bullets []string }
	if _, own := r.view.DataServerOf(i.GUID); own && json.Unmarshal(p.BrokerMetadata, &plan) == nil && len(plan.Bullets) > 0 {
		sentences = append(sentences, "Plan: "+strings.Join(plan.Bullets, ", "))
	}
	if b, found := r.view.Backups(i.GUID); found {
		sentences = append(sentences, describeBackups(b, r.now))
	}
	return strings.Join(sentences, ". ")
}

func describeBackups(b cf.Backups, now time.Time) string {
	text := "No backup yet"
	if last := b.Latest(); !last.IsZero() {
		text = fmt.Sprintf("Last backup %s ago, none restored for a test yet", age(now.Sub(last)))
		if !b.TestedAt.IsZero() {
			text = fmt.Sprintf("Last backup %s ago, one restored for a test %s ago", age(now.Sub(last)), age(now.Sub(b.TestedAt)))
		}
	}
	switch {
	case b.Failed.Why != "":
		text += ". The last backup failed: " + b.Failed.Why
	case b.TestFailed.Why != "":
		text += ". The last test failed: " + b.TestFailed.Why
	}
	return text
}

// age is a duration as people say it.
func age(d time.Duration) string {
	n, unit := int(d/time.Minute), "minute"
	switch {
	case d >= 48*time.Hour:
		n, unit = int(d/(24*time.Hour)), "day"
	case d >= 2*time.Hour:
		n, unit = int(d/time.Hour), "hour"
	}
	if n != 1 {
		unit += "s"
	}
	return fmt.Sprintf("%d %s", n, unit)
}

// backups are those of a service instance, which may be gone.
func (r *request) backups(guid string, action auth.Action) (cf.Backups, error) {
	b, found := r.view.Backups(guid)
	return ofPlatform(r, b, found, action, "Backup of the service instance")
}

// getServiceBackups tells an administrator all that restic needs to read the backups of
// a service instance, without this cluster if need be.
func getServiceBackups(r *request, b cf.Backups) (response, error) {
	password, err := state.OpenCredentials(r.api.Sealer, b.GUID, b.Password)
	if err != nil {
		return response{}, err
	}
	copies := []string{}
	for _, at := range b.Copies {
		copies = append(copies, stamp(at))
	}
	return ok(map[string]any{
		"name": b.Name, "service": b.Service, "copies": copies, "restic_password": string(password),
		"restic_repository": cmp.Or(b.Store, "backups/"+b.GUID+"/data"), "node": b.Node,
	})
}
