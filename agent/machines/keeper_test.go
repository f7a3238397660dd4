package machines

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// world is a cluster and the cloud below it. It notes what it is asked, in order.
type world struct {
	mu      sync.Mutex
	policy  Policy
	members []Member
	group   Group
	full    bool // no room for apps of another node
	asked   []string
	now     time.Time
}

func (w *world) note(format string, args ...any) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked = append(w.asked, fmt.Sprintf(format, args...))
	return nil
}

func (w *world) Policies(context.Context) (map[string]Policy, error) {
	return map[string]Policy{"apps": w.policy}, nil
}
func (w *world) Members(context.Context) ([]Member, error) { return slices.Clone(w.members), nil }

func (w *world) SetGroup(_ context.Context, name, group string) error {
	w.members[slices.IndexFunc(w.members, func(m Member) bool { return m.Name == name })].Group = group
	return nil
}

func (w *world) Retire(_ context.Context, name string, undo bool) error {
	if w.full && !undo {
		return errors.New("no room")
	}
	return w.note("retire %s %t", name, !undo)
}

func (w *world) Remove(_ context.Context, name string) error {
	w.members = slices.DeleteFunc(slices.Clone(w.members), func(m Member) bool { return m.Name == name })
	return w.note("remove %s", name)
}

func (w *world) Group(context.Context) (Group, error)       { return w.group, nil }
func (w *world) Resize(_ context.Context, count int) error  { return w.note("resize %d", count) }
func (w *world) End(_ context.Context, id string) error     { return w.note("end %s", id) }
func (w *world) Hold(_ context.Context, id string) error    { return w.note("hold %s", id) }
func (w *world) Release(_ context.Context, id string) error { return w.note("release %s", id) }
func (w *world) keeper() *Keeper {
	k := NewKeeper(w, slog.New(slog.DiscardHandler), func() time.Time { return w.now })
	k.driver = func(string, Policy) Driver { return w }
	return k
}

// newWorld has three machines with 16 GB of which each has so much in use.
func newWorld(usedMB int) *world {
	w := &world{
		now:    time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC),
		policy: Policy{Driver: DriverAWS, Min: 1, Max: 5, FreeMemoryMB: 8000},
		group:  Group{Wanted: 3},
	}
	for i := range 3 {
		address := fmt.Sprintf("10.0.0.%d", i+1)
		w.group.Machines = append(w.group.Machines, Machine{ID: fmt.Sprintf("i-%d", i+1), Address: address})
		w.members = append(w.members, Member{
			Name: fmt.Sprintf("n%d", i+1), Address: address, Up: true, Apps: true, Room: Room{MemoryMB: 16000, UsedMemoryMB: usedMB + i, CPU: 1, UsedCPU: 0},
		})
	}
	return w
}

func (w *world) expect(t *testing.T, k *Keeper, want ...string) {
	t.Helper()
	w.asked = nil
	k.round(t.Context())
	if !slices.Equal(w.asked, want) {
		t.Errorf("it asked for %q, not %q; notes: %q", w.asked, want, k.Notes())
	}
}

func TestKeeperFollowsTheLoad(t *testing.T) {
	w := newWorld(14000)
	k := w.keeper()
	w.expect(t, k, "resize 4")
	w.policy.DryRun = true
	w.expect(t, k)
	if notes := strings.Join(k.Notes(), "\n"); !strings.Contains(notes, "machines of apps: 3 of 3 machines are there") || !strings.Contains(notes, "dry run") {
		t.Errorf("notes: %s", notes)
	}

	w = newWorld(1000)
	k = w.keeper()
	w.expect(t, k)
	w.now = w.now.Add(defaultCooldown)
	w.full = true
	w.expect(t, k) // it stays, with its apps
	if notes := strings.Join(k.Notes(), "\n"); !strings.Contains(notes, "n1 stays: no room") {
		t.Errorf("notes: %s", notes)
	}
	w.full = false
	w.expect(t, k)
	w.now = w.now.Add(defaultCooldown)
	w.expect(t, k, "retire n1 true", "end i-1", "remove n1")
}

func TestKeeperLetsMachinesGo(t *testing.T) {
	w := newWorld(5000)
	k := w.keeper()
	w.group.Machines[1].Leaving = true
	w.full = true
	w.expect(t, k, "hold i-2")
	w.members[0].Room.UsedMemoryMB, w.members[2].Room.UsedMemoryMB = 16000, 16000
	w.group.Wanted = 2 // as after an operator has made the group smaller
	w.expect(t, k, "hold i-2", "resize 3")
	w.full, w.group.Wanted = false, 3
	w.expect(t, k, "retire n2 true", "remove n2", "release i-2")
	w.expect(t, k, "release i-2") // until it has gone
}

func TestKeeperForgetsLostMachines(t *testing.T) {
	w := newWorld(5000)
	w.policy.FreeMemoryMB = 0
	k := w.keeper()
	w.expect(t, k)
	w.members[0].Up, w.members[1].Up, w.members[2].Up = false, false, false
	w.members[1].Bound = true
	w.group.Machines = w.group.Machines[2:] // that of n3 is only switched off
	w.members = append(w.members, Member{Name: "by-hand", Address: "10.9.9.9"}, Member{Name: "other", Address: "10.9.9.8", Group: "routers"})

	k = w.keeper() // the Primary was lost with them
	w.expect(t, k)
	w.now = w.now.Add(lostAfter)
	w.expect(t, k, "remove n1")
	w.expect(t, k)
}
