package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stackato/stackato/test/cluster"
)

// replicated are the services with a plan of that name.
var replicated = []string{"postgresql", "mysql", "redis", "rabbit", "mongodb"}

// TestReplicas takes machines, servers and a disk away while an app writes to one service of each kind: what was acknowledged
// is there, and the app goes on with the credentials that it has.
func TestReplicas(t *testing.T) {
	image := os.Getenv("STACKATO_TEST_SERVICES")
	if image == "" {
		t.Skip("needs the image of data services: run make test-services")
	}
	kills := 1
	if os.Getenv("STACKATO_TEST_LONG") == "1" {
		kills = 10
	}
	c := newDataCloud(t, cluster.Options{Nodes: 4, Roles: func(i int) []string {
		if i == 3 {
			return []string{"dea"} // the app's, which stays on
		}
		return append([]string{"controller", "router"}, replicated...)
	}}, image)
	ctx := bounded(t, time.Duration(20+3*kills)*time.Minute)
	if kills == 1 { // the long run has scheduled backups and their tests among the losses
		_, err := c.Node(0).Kato(ctx, "config", "set", "services/backups", `{"every_hours": 0, "test_days": 0}`)
		must(t, err)
	}
	u := c.newUser(t)
	u.run("push", "writer", "-b", "binary_buildpack", "-c", "./server", "-m", "64M", "-k", "64M", "-p", counter(t), "--no-start")
	for _, service := range replicated {
		u.awaitPlan(service, "replicated")
		u.run("create-service", service, "replicated", service)
	}
	for _, service := range replicated {
		must(t, c.WaitForCostly(ctx, service, func() error {
			out, err := u.try("service", service)
			if err == nil && !strings.Contains(out, "create succeeded") {
				err = errors.New(out)
			}
			return err
		}))
		u.run("bind-service", "writer", service)
	}
	u.run("start", "writer")

	writers := map[string]*writer{}
	for _, service := range replicated {
		writers[service] = &writer{cloud: c, service: service}
		writers[service].write(ctx, t)
	}
	must(t, c.WaitForCostly(ctx, "three servers to have the data", func() error { return c.whole(ctx) }))
	for _, lost := range []struct {
		what  string
		times int
		end   func(*cluster.Node) error
	}{
		{"machine", max(kills/3, 1), func(n *cluster.Node) error { return n.Kill(ctx) }},
		{"machine with its disk", 1, func(n *cluster.Node) error {
			data, err := filepath.Glob(n.HostPath("/var/stackato/services") + "/*/*/data")
			if err != nil || len(data) < len(replicated) {
				return fmt.Errorf("%s has the data in %q, %w", n.Name, data, err)
			}
			err = n.Kill(ctx)
			for _, dir := range data {
				err = errors.Join(err, os.RemoveAll(dir))
			}
			return err
		}},
		{"servers", kills, func(n *cluster.Node) error {
			_, err := n.Exec(ctx, "sh", "-c", "docker kill $(docker ps --quiet --filter label=stackato.kind=server)")
			return err
		}},
	} {
		pauses, moved := map[string][]time.Duration{}, 0
		for range lost.times {
			leader := c.leader(ctx, t)
			began := time.Now()
			for service, pause := range writeThrough(ctx, t, writers, func() error { return lost.end(leader) }) {
				pauses[service] = append(pauses[service], pause)
			}
			if t.Failed() {
				return
			}
			if c.leader(ctx, t) != leader {
				moved++
			}
			if !leader.On() {
				must(t, leader.Start(ctx))
			}
			must(t, c.WaitForCostly(ctx, "three servers to have the data", func() error { return c.whole(ctx) }))
			t.Logf("the %s of %s lost: all copies are back after %v; pauses of postgresql: %v", lost.what, leader.Name, time.Since(began).Round(time.Second), pauses["postgresql"])
		}
		if moved == 0 { // a server that is restarted leads again, unless the agent has ended its session
			t.Errorf("no other server ever took over after the loss of the %s", lost.what)
		}
		for _, service := range replicated {
			slices.Sort(pauses[service])
			t.Logf("without the %s of the leader of PostgreSQL the app could write to %s again after %v", lost.what, service, pauses[service])
		}
	}

	c.withoutConsul(ctx, t, writers)

	restoreAll(ctx, u, writers)

	// A backup is made also after the earlier ones were lost, and a copy is an ordinary service.
	for _, n := range c.Nodes() {
		out, err := n.Exec(ctx, "sh", "-c", "cd /var/stackato/services/backups || exit 0; grep -s . */data/last-failure.log; for d in */data; do mv $d $d.lost; done")
		must(t, err)
		t.Logf("failed backups on %s: %s", n.Name, out)
	}
	u.run("create-service", "postgresql", "free", "copy", "-c", `{"clone": "postgresql"}`, "--wait")
	if out := u.run("service", "copy"); !strings.Contains(out, "create succeeded") {
		t.Error(out)
	}
	u.run("delete", "writer", "-r", "-f")
	u.forEach(append([]string{"copy"}, replicated...), "delete-service", "-f", "--wait")
}

// forEach runs a command for several services side by side.
func (u *user) forEach(services []string, command string, args ...string) {
	u.t.Helper()
	var all errgroup.Group
	for _, service := range services {
		all.Go(func() error {
			_, err := u.try(append([]string{command, service}, args...)...)
			return err
		})
	}
	must(u.t, all.Wait())
}

// restoreAll backs up each service, writes one more number, and restores it: that number is gone, and all others are there.
func restoreAll(ctx context.Context, u *user, writers map[string]*writer) {
	u.t.Helper()
	u.forEach(replicated, "update-service", "-c", `{"backup": true}`, "--wait")
	for _, w := range writers {
		w.write(ctx, u.t)
	}
	u.forEach(replicated, "update-service", "-c", `{"restore": "latest"}`, "--wait")
	for service, w := range writers {
		if service == "rabbit" { // its backups hold no messages
			w.write(ctx, u.t)
			continue
		}
		u.await(service+" to have the numbers of its backup", func() error {
			return w.wants(ctx, appURL("writer")+"write/"+service+"?n=1", 200, regexp.MustCompile(fmt.Sprintf(`count %d\b`, w.last-w.lost-1)))
		})
	}
}

// writeThrough has the app write ten times a second, before, during and after a failure. It returns for each service how long
// the slowest write took, retries included.
func writeThrough(ctx context.Context, t *testing.T, writers map[string]*writer, fail func() error) map[string]time.Duration {
	t.Helper()
	var mu sync.Mutex
	var all sync.WaitGroup
	var over atomic.Bool
	longest := map[string]time.Duration{}
	for service, w := range writers {
		all.Go(func() {
			pace := time.Tick(100 * time.Millisecond)
			for left := 10; left > 0 && !t.Failed(); <-pace {
				if over.Load() {
					left--
				}
				began := time.Now()
				w.write(ctx, t)
				mu.Lock()
				longest[service] = max(longest[service], time.Since(began).Round(10*time.Millisecond))
				mu.Unlock()
			}
		})
	}
	err := fail()
	over.Store(true)
	all.Wait()
	must(t, err)
	return longest
}

// withoutConsul cuts Consul's servers and clients off from each other, and has the app connect and write for longer than a server of
// PostgreSQL leads without Consul.
func (c *cloud) withoutConsul(ctx context.Context, t *testing.T, writers map[string]*writer) {
	t.Helper()
	rules := func(change string) {
		for _, n := range c.Nodes() {
			_, err := n.Exec(ctx, "sh", "-ec", "for p in tcp udp; do iptables "+change+" INPUT ! -i lo -p $p --dport 8300:8301 -j DROP; done")
			must(t, err)
		}
	}
	rules("-I")
	began := time.Now()
	var all sync.WaitGroup
	for _, w := range writers {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, time.Minute+patience) // Consul stays away until the last write has ended
			defer cancel()
			w.options = "&new="
			written := w.last
			for time.Since(began) < time.Minute && !t.Failed() {
				w.write(ctx, t)
			}
			t.Logf("in a minute without Consul the app wrote %d times to %s", w.last-written, w.service)
		})
	}
	all.Wait()
	rules("-D")
	must(t, c.WaitForCostly(ctx, "three servers to have the data", func() error { return c.whole(ctx) }))
}

// writer has an app write one number after the other to a service, each until it is acknowledged.
type writer struct {
	*cloud
	service string
	options string // of the app, see samples/counter
	last    int
	lost    int // of the numbers up to last
}

var countText = regexp.MustCompile(`(?m)^count (\d+)`)

func (w *writer) write(ctx context.Context, t *testing.T) {
	t.Helper()
	w.last++
	url := appURL("writer") + "write/" + w.service + "?n=" + strconv.Itoa(w.last) + w.options
	err := w.WaitFor(ctx, fmt.Sprintf("%s to have number %d", w.service, w.last), func() error {
		a, err := w.get(ctx, url, false)
		if err == nil {
			err = a.like(200, countText)
		}
		if err != nil {
			return err
		}
		there, err := strconv.Atoi(countText.FindStringSubmatch(a.text)[1])
		switch {
		case err != nil:
			return err
		case there == 0 && w.service == "rabbit": // less than what it has just acknowledged; after a real loss the next try counts 1 or 2
			return errors.New("no count: RabbitMQ says 0 while a queue has no leader")
		case there+w.lost >= w.last: // of RabbitMQ's some may be there twice
		case w.service == "redis": // the plan says so
			w.lost = w.last - there
			t.Logf("redis has lost %d of %d", w.lost, w.last)
		default:
			t.Errorf("%s has %d of %d numbers", w.service, there, w.last)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// member is a server of a group as Patroni sees it.
type member struct{ Member, Role, State string }

func (c *cloud) members(ctx context.Context) ([]member, error) {
	last := errors.New("no node has a server")
	for _, n := range c.Nodes()[:3] {
		if !n.On() {
			continue
		}
		out, err := n.Exec(ctx, "sh", "-c", "docker exec $(docker ps --quiet --filter label=stackato.kind=server --filter label=stackato.type=postgresql | head -n 1) patronictl --config-file /tmp/patroni.yml list --format json")
		var all []member
		if err == nil {
			err = json.Unmarshal([]byte(out), &all)
		}
		if err == nil {
			return all, nil
		}
		last = err
	}
	return nil, last
}

// leader returns the node whose server leads the group.
func (c *cloud) leader(ctx context.Context, t *testing.T) (n *cluster.Node) {
	t.Helper()
	must(t, c.WaitFor(ctx, "a server to lead", func() error {
		all, err := c.members(ctx)
		for _, m := range all {
			if m.Role == "Leader" {
				n = c.ByName(m.Member)
			}
		}
		if n == nil && err == nil {
			err = fmt.Errorf("%+v", all)
		}
		return err
	}))
	return n
}

// galeraState asks every container of MySQL on a node; those that back up have no server.
const galeraState = `for c in $(docker ps --quiet --filter label=stackato.type=mysql); do
	docker exec $c mariadb -S /tmp/mysqld.sock -Ne "SHOW STATUS LIKE 'wsrep_local_state_comment'" || true
done`

var allAnswer = regexp.MustCompile(`all \d+ answer`)

// whole is nil when all servers answer, the leader of PostgreSQL has two followers, one of which has all that is acknowledged, and the Primary says
// nothing of other servers that lack data.
func (c *cloud) whole(ctx context.Context) error {
	for _, n := range c.Nodes()[:3] {
		if found, _ := n.Kato(ctx, "inspect", "services"); !allAnswer.MatchString(found) {
			return fmt.Errorf("%s: %s", n.Name, found)
		}
		// What the Primary knows may be a minute old.
		if state, _ := n.Exec(ctx, "sh", "-c", galeraState); !strings.Contains(state, "Synced") {
			return fmt.Errorf("mysql on %s has not rejoined: %q", n.Name, state)
		}
	}
	all, err := c.members(ctx)
	roles := map[string]int{}
	for _, m := range all {
		if m.State == "running" || m.State == "streaming" {
			roles[m.Role]++
		}
	}
	if err == nil && (roles["Leader"] != 1 || roles["Sync Standby"] != 1 || len(all) != 3 || roles["Replica"] != 1) {
		err = fmt.Errorf("%+v", all)
	}
	if err != nil {
		return err
	}
	found, _ := c.Node(0).Kato(ctx, "inspect", "apps") // its status says that there are warnings
	if strings.Contains(found, "have all data") {
		return errors.New(found)
	}
	return nil
}
