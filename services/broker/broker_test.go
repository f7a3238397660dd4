package broker

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/osb"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/services/filesystem"
	"github.com/stackato/stackato/services/harbor"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/rpcerr"
)

// cloud plays nodes, Nomad and an engine, and notes what is there.
type cloud struct {
	t     *testing.T
	store *state.Store

	mu      sync.Mutex
	files   map[string]dataservice.Server // by server
	running map[string]jobs.DataServer
	users   map[string]bool // bindings
	noRoom  bool
	freeMB  map[string]int  // by node; 0 is plenty, and -1 does not answer
	image   string          // of servers; they do not start in "bad", and do not answer in "mute"
	tried   map[string]bool // servers that were started in it
	nodes   []Node
	groups  map[string]string // tokens for Consul
	calls   int
	// killAt ends the Primary during that call: before its effect if it is odd.
	killAt int
	kill   context.CancelFunc
	roles  chan struct{}
	ca     *x509.Certificate
	signer *ecdsa.PrivateKey
	off    bool // no node has the role
	asked  int  // how often for nodes

	policy BackupPolicy
	later  time.Duration     // that the Primary's clock is ahead
	texts  map[string]string // data by instance, as servers call it
	copies map[string]string // data by instance and time
	ends   int               // status of programs for backups
}

// instantly runs a test with a clock that jumps over pauses.
func instantly(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func newCloud(t *testing.T) *cloud {
	c := &cloud{
		t: t, store: state.NewMemory(), files: map[string]dataservice.Server{}, running: map[string]jobs.DataServer{}, users: map[string]bool{},
		nodes: []Node{{"n1", "one", "10.0.0.1"}}, groups: map[string]string{}, tried: map[string]bool{},
		roles: make(chan struct{}), texts: map[string]string{}, copies: map[string]string{},
	}
	c.signer, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ca := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(10, 0, 0), IsCA: true, BasicConstraintsValid: true}
	raw, err := x509.CreateCertificate(rand.Reader, ca, ca, c.signer.Public(), c.signer)
	c.must(err)
	c.ca, err = x509.ParseCertificate(raw)
	c.must(err)
	c.must(state.CreateOrganization.Do(t.Context(), c.store, cf.Organization{Resource: resource("org"), Name: "acme"}))
	c.must(state.CreateSpace.Do(t.Context(), c.store, cf.Space{Resource: resource("space"), Name: "dev", OrgGUID: "org"}))
	return c
}

func resource(guid string) cf.Resource {
	now := time.Now().UTC()
	return cf.Resource{GUID: guid, CreatedAt: now, UpdatedAt: now}
}

func (c *cloud) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func encode(raw []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
}

// issue makes certificates that are good for a hundred days.
func (c *cloud) issue(_ context.Context, address, _ string) (certificate, key []byte, err error) {
	raw, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(2), NotAfter: time.Now().Add(c.ahead()).AddDate(0, 0, 100), IPAddresses: []net.IP{net.ParseIP(address)},
	}, c.ca, c.signer.Public(), c.signer)
	return encode(raw), []byte("key"), err
}

func (c *cloud) ahead() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.later
}

// effect is a call that changes something outside of the state.
func (c *cloud) effect(do func()) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	dies := c.calls == c.killAt
	if dies {
		c.kill()
	}
	if dies && c.calls%2 == 1 {
		return context.Canceled
	}
	do()
	return nil
}

func (c *cloud) With(string) []Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked++; c.asked > 1_000_000 {
		panic("somebody asks for nodes without a pause")
	}
	if c.off {
		return nil
	}
	return slices.Clone(c.nodes)
}

func (c *cloud) Find(id string) (Node, bool) {
	for _, n := range c.With("") {
		if n.ID == id {
			return n, true
		}
	}
	return Node{}, false
}

func (c *cloud) Has(id, _ string) bool {
	_, found := c.Find(id)
	return found
}

// change takes the role from the nodes, or gives it back.
func (c *cloud) change(off bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.off = off
	close(c.roles)
	c.roles = make(chan struct{})
}

// awaitRunning waits until there are n servers.
func (c *cloud) awaitRunning(n int) {
	c.t.Helper()
	for limit := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		c.mu.Lock()
		now := len(c.running)
		c.mu.Unlock()
		if now == n {
			return
		}
		if time.Now().After(limit) {
			c.t.Fatalf("%d servers run, want %d", now, n)
		}
	}
}

func (c *cloud) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.roles
}

func (c *cloud) PutServer(_ context.Context, _ string, s dataservice.Server) error {
	c.mu.Lock()
	_, there := c.files[s.ID]
	c.mu.Unlock()
	if s.HasData && !there {
		return rpcerr.New(rpcerr.Precondition, "the data are not there")
	}
	return c.effect(func() { c.files[s.ID] = s })
}

func (c *cloud) RemoveServer(_ context.Context, _ string, r dataservice.Removal) error {
	return c.effect(func() { delete(c.files, r.ID) })
}

func (c *cloud) FreeMB(_ context.Context, node, _ string) (int, error) {
	if c.freeMB[node] < 0 {
		return 0, context.DeadlineExceeded
	}
	return cmp.Or(c.freeMB[node], 1<<20), nil
}

func (c *cloud) Download(context.Context, string, dataservice.Download) (io.ReadCloser, error) {
	return nil, errors.ErrUnsupported // test/e2e downloads from real nodes
}

func (c *cloud) Run(_ context.Context, s jobs.DataServer) error {
	return c.effect(func() {
		if _, made := c.files[s.GUID]; !made {
			c.t.Errorf("server %s runs without a place for its data", s.GUID)
		}
		c.running[s.GUID] = s
		if s.Image == "bad" {
			c.tried[s.GUID] = true
		}
	})
}

func (c *cloud) End(_ context.Context, guid string) (bool, error) {
	err := c.effect(func() { delete(c.running, guid) })
	return err == nil, err
}

func (c *cloud) setting() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.image, "image:1")
}

func (c *cloud) Container(_ context.Context, guid string) (runs bool, ends int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[guid].Image == "bad" {
		return false, fails, nil
	}
	return true, 0, nil
}

func (c *cloud) Why(_ context.Context, guid string) string {
	row, _ := c.store.Local().DataServer(guid)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noRoom || row.Node == "n0" {
		return "no node has room"
	}
	return ""
}

func (c *cloud) Grant(_ context.Context, group, token string, _ []string) error {
	return c.effect(func() { c.groups[group] = token })
}

func (c *cloud) Revoke(_ context.Context, group string) error {
	return c.effect(func() { delete(c.groups, group) })
}

// backed is a service whose servers keep their data in the shared one.
func backed() engine.Offering {
	return engine.Offering{
		ID: "backed-id", Name: "backed", Description: "in a shared one", Role: "mongodb", UID: 8, Backend: "shared",
		Plans: []engine.Plan{{ID: "backed-free", Name: "free", Description: "small"}},
	}
}

// offering is that of both engines that a cloud plays.
func offering(shared bool) engine.Offering {
	o := engine.Offering{
		ID: "own-id", Name: "own", Description: "a server each", Role: "redis", UID: 7, Copies: true,
		Plans: []engine.Plan{{ID: "own-free", Name: "free", Description: "small"}},
	}
	if shared {
		o.ID, o.Name, o.Shared, o.Plans = "shared-id", "shared", true, []engine.Plan{
			{ID: "shared-free", Name: "free", Description: "small"}, {ID: "shared-thrice", Name: "thrice", Description: "on three nodes", Replicas: 3},
		}
	}
	return o
}

// played is an engine that answers while its server runs.
type played struct {
	*cloud
	offering engine.Offering
}

func (p played) Describe() engine.Offering { return p.offering }

func (p played) Check(_ context.Context, s engine.Server) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	found, first := errors.New("nobody answers"), "" // the first node of a group leads
	for _, r := range p.running {
		i := slices.IndexFunc(p.nodes, func(n Node) bool { return n.ID == r.Node })
		if !slices.Contains(r.Ports, s.Port) || p.noRoom || r.Image == "bad" || r.Image == "mute" || i < 0 || r.Node == "n0" {
			continue
		}
		if first == "" || r.Node < first {
			first = r.Node
		}
		if p.nodes[i].Address == s.Host {
			found = engine.ErrFollows
		}
	}
	if i := slices.IndexFunc(p.nodes, func(n Node) bool { return n.ID == first }); i >= 0 && p.nodes[i].Address == s.Host {
		return nil
	}
	return found
}

func (p played) Provision(context.Context, engine.Server, engine.Instance) error {
	return p.effect(func() {})
}

func (p played) Deprovision(context.Context, engine.Server, engine.Instance) error {
	return p.effect(func() {})
}

func (p played) Bind(_ context.Context, s engine.Server, i engine.Instance, b engine.Binding) (engine.Credentials, error) {
	err := p.effect(func() { p.users[b.ID] = true })
	return engine.Credentials{Scheme: "own", Host: cmp.Or(s.Name, s.Host), Port: s.Port, Name: i.Name(), User: b.User(), Password: b.Password}, err
}

func (p played) Unbind(_ context.Context, _ engine.Server, _ engine.Instance, b engine.Binding) error {
	return p.effect(func() { delete(p.users, b.ID) })
}

func (p played) Enforce(context.Context, engine.Server, engine.Instance) (engine.Usage, error) {
	return engine.Usage{}, nil
}

// open seals nothing.
type open struct{}

func (open) Seal(plain []byte, _ string) ([]byte, error)  { return plain, nil }
func (open) Open(sealed []byte, _ string) ([]byte, error) { return sealed, nil }

var quiet = slog.New(slog.DiscardHandler)

// broker makes the broker of some engines in this cloud.
func (c *cloud) broker(engines ...engine.Engine) *Broker {
	return New(Config{
		Domain: "example.com",
		Engines: func() (out []Engine) {
			for _, e := range engines {
				out = append(out, Engine{e, e.Describe()})
			}
			return out
		},
		State: c.store, Sealer: open{}, Nodes: c, Scheduler: c, Consul: c, Image: c.setting,
		Certificate: c.issue, Authorities: func() string { return string(encode(c.ca.Raw)) }, NewID: uuid.NewString, Now: func() time.Time { return time.Now().UTC().Add(c.ahead()) }, Logger: quiet,
		BackupPolicy: func() BackupPolicy { return c.policy }, BackupStore: func(string) (string, []string, error) { return "", nil, nil },
	})
}

// lead does the work of a Primary until the test ends or it is killed; then the
// next one goes on.
func (c *cloud) lead() {
	c.leadWith(c.broker(played{c, offering(false)}, played{c, offering(true)}, played{c, backed()}, filesystem.Engine{}, harbor.Engine{}))
}

func (c *cloud) leadWith(b *Broker) {
	worker := osb.New(osb.Config{
		State: c.store, Sealer: open{}, Client: osb.NewClient(nil, b.Transport()), NewID: uuid.NewString,
		Now: func() time.Time { return time.Now().UTC() }, Logger: quiet, Pace: func(int) time.Duration { return time.Millisecond },
	})
	all, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for all.Err() == nil {
			ctx, kill := context.WithCancel(all)
			c.mu.Lock()
			c.kill = kill
			c.mu.Unlock()
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() error { return worker.Run(ctx, 0) })
			group.Go(func() error { return b.Keep(ctx, 0) })
			group.Go(func() error { return b.Offer(ctx, 0) })
			group.Go(func() error { return b.Backup(ctx, 0) })
			if err := group.Wait(); !errors.Is(err, context.Canceled) {
				c.t.Errorf("the Primary's work ended: %v", err)
			}
			kill()
		}
	}()
	c.t.Cleanup(func() { stop(); <-done })
}

func (c *cloud) await(what string, ready func(*state.View) bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := c.store.Await(ctx, ready); err != nil {
		c.t.Fatalf("%s: %v; %+v", what, err, c.store.Local().DataServers())
	}
}

// do begins an operation and returns how its job ended.
func (c *cloud) do(of, typ, guid string, start state.ServiceStart, parameters ...string) (j cf.Job) {
	c.t.Helper()
	start.Operation = cf.ServiceOperation{Resource: resource(guid), ID: uuid.NewString(), Of: of, Type: typ, Change: start.Operation.Change}
	for _, p := range parameters {
		start.Operation.Parameters = cf.Secret(p)
	}
	c.must(state.BeginServiceOperation.Do(c.t.Context(), c.store, start))
	c.await(typ+" "+guid, func(v *state.View) bool { j, _ = v.Job(start.Operation.ID); return !j.Ended.IsZero() })
	return j
}

// plan waits until everybody can have a plan.
func (c *cloud) plan(id string) (guid string) {
	c.t.Helper()
	c.await("plan "+id, func(v *state.View) bool {
		for _, p := range v.ServicePlans() {
			if p.BrokerID == id && p.Visibility == cf.PlanPublic {
				guid = p.GUID
			}
		}
		return guid != ""
	})
	return guid
}

func (c *cloud) create(name, plan string) cf.Job {
	c.t.Helper()
	return c.do(cf.OfInstance, cf.OperationCreate, name, state.ServiceStart{Instance: &cf.ServiceInstance{
		Resource: resource(name), Name: name, SpaceGUID: "space", Type: cf.ServiceManaged, PlanGUID: c.plan(plan),
	}})
}

func (c *cloud) key(instance string) cf.Job {
	c.t.Helper()
	return c.do(cf.OfBinding, cf.OperationCreate, "key-"+instance, state.ServiceStart{Binding: &cf.ServiceBinding{
		Resource: resource("key-" + instance), Type: cf.BindingKey, Name: "me", ServiceInstanceGUID: instance,
	}})
}

// nothingLeft waits until no server is left anywhere.
func (c *cloud) nothingLeft() {
	c.t.Helper()
	c.await("nothing left", func(v *state.View) bool { return len(v.DataServers()) == 0 && len(v.ServiceInstances()) == 0 })
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.files)+len(c.running)+len(c.groups) > 0 {
		c.t.Errorf("left over: files %v, running %v, groups %v", c.files, c.running, c.groups)
	}
}

// TestInstancesAndServers: some services have a server for each instance, others one
// for all on a node; a server goes with the last instance.
func TestInstancesAndServers(t *testing.T) {
	c := newCloud(t)
	c.lead()
	for name, plan := range map[string]string{"a": "own-free", "b": "own-free", "c": "shared-free", "d": "shared-free"} {
		if j := c.create(name, plan); j.State != cf.JobComplete {
			t.Fatalf("create %s: %v", name, j.Errors)
		}
	}
	v, ports := c.store.Local(), map[int]bool{}
	for _, s := range v.DataServers() {
		ports[s.Port] = true
		if !s.HasData || s.Shared != (len(s.Instances) == 2) {
			t.Errorf("server %+v", s)
		}
	}
	if len(ports) != 3 {
		t.Errorf("ports %v of three servers", ports)
	}
	if j := c.key("c"); j.State != cf.JobComplete {
		t.Fatalf("bind: %v", j.Errors)
	}
	b, _ := c.store.Local().ServiceBinding("key-c")
	if got := string(b.Credentials); !strings.Contains(got, `"uri":"own://`) || !strings.Contains(got, "@10.0.0.1:1") {
		t.Errorf("credentials %s", got)
	}
	for _, name := range []string{"a", "c", "b", "d"} {
		if j := c.do(cf.OfInstance, cf.OperationDelete, name, state.ServiceStart{}); j.State != cf.JobComplete {
			t.Fatalf("delete %s: %v", name, j.Errors)
		}
	}
	c.nothingLeft()
}

// TestPrimaryKilledAtEveryStep: another one goes on, and nothing is left over or
// there twice.
func TestPrimaryKilledAtEveryStep(t *testing.T) {
	for _, plan := range []string{"own-free", "shared-free", "backed-free", "shared-thrice"} {
		for at, more := 1, true; more; at++ {
			instantly(t, fmt.Sprintf("%s/%d", plan, at), func(t *testing.T) {
				c := newCloud(t)
				c.killAt, c.nodes = at, nodes(3)
				c.lead()
				if j := c.create("a", plan); j.State != cf.JobComplete {
					t.Errorf("create: %v", j.Errors)
				}
				if n, want := len(c.store.Local().DataServers()), map[string]int{"backed-free": 2, "shared-thrice": 3}[plan]; n != max(want, 1) {
					t.Errorf("%d servers of one instance, want %d", n, want)
				}
				if j := c.key("a"); j.State != cf.JobComplete {
					t.Errorf("bind: %v", j.Errors)
				}
				if j := c.do(cf.OfInstance, cf.OperationDelete, "a", state.ServiceStart{}); j.State != cf.JobComplete {
					t.Errorf("delete: %v", j.Errors)
				}
				c.nothingLeft()
				c.mu.Lock()
				defer c.mu.Unlock()
				more = c.calls >= at
			})
		}
	}
}

// TestNoRoom: the developer is told, and no server stays that nobody can use.
func TestNoRoom(t *testing.T) {
	c := newCloud(t)
	c.noRoom = true
	c.lead()
	if j := c.create("a", "own-free"); j.State != cf.JobFailed || !strings.Contains(fmt.Sprint(j.Errors), "no node has room") {
		t.Errorf("%s: %v", j.State, j.Errors)
	}
	c.await("the server to go", func(v *state.View) bool { return len(v.DataServers()) == 0 })
}

// TestFullNode: where one node has no room another one takes the server.
func TestFullNode(t *testing.T) {
	c := newCloud(t)
	c.nodes = []Node{{"n0", "none", "10.0.0.0"}, {"n1", "one", "10.0.0.1"}} // the first one is full
	c.lead()
	if j := c.create("a", "own-free"); j.State != cf.JobComplete {
		t.Fatal(j.Errors)
	}
	c.await("the other server to go", func(v *state.View) bool { return len(v.DataServers()) == 1 })
	if s := c.store.Local().DataServers()[0]; s.Node != "n1" || !s.Holds("a") {
		t.Errorf("server %+v", s)
	}
}

// TestFullDisk: a node with a full disk gets no instance, nor does one that is down while there is another.
func TestFullDisk(t *testing.T) {
	c := newCloud(t)
	c.nodes = nodes(3)
	c.freeMB = map[string]int{c.nodes[0].ID: 100, c.nodes[1].ID: -1}
	c.lead()
	c.done(c.create("a", "shared-free"))
	if s, _ := c.store.Local().DataServerOf("a"); s.Node != c.nodes[2].ID {
		t.Errorf("the instance is on %s", s.Node)
	}
	if j := c.create("b", "shared-thrice"); !strings.Contains(fmt.Sprint(j.Errors), c.nodes[0].Name+" has 100 MB") {
		t.Errorf("a plan for all three nodes: %s %v", j.State, j.Errors)
	}
}

// TestRoleStops: a server ends with its role and comes back with it; a service that
// was purged goes.
func TestRoleStops(t *testing.T) {
	c := newCloud(t)
	c.lead()
	if j := c.create("a", "own-free"); j.State != cf.JobComplete {
		t.Fatal(j.Errors)
	}
	change := func(off bool, running int) {
		c.change(off)
		c.awaitRunning(running)
	}
	change(true, 0)
	if len(c.store.Local().DataServers()) != 1 {
		t.Error("the server was forgotten")
	}
	change(false, 1)
	c.must(state.DeleteServiceInstance.Do(t.Context(), c.store, state.Target{GUID: "a", At: time.Now()}))
	change(false, 0)
	c.nothingLeft()
}

func TestPlans(t *testing.T) {
	p := ParsePlans([]byte(`{"own": {"free": null, "tiny": {"memory_mb": 9, "size_mb": 8, "connections": 7}, "server": {"memory_mb": 6}}}`))
	o := p.Apply(offering(false))
	want := engine.Limits{MemoryMB: 9, SizeMB: 8, Connections: 7}
	if len(o.Plans) != 1 || o.Plans[0].ID != "own-id-tiny" || o.Plans[0].Limits != want || o.Server.MemoryMB != 6 {
		t.Errorf("%+v", o)
	}
	if p := (Engine{Offering: o}).plan("own-free"); p.Name != "free" { // who has it keeps its limits
		t.Errorf("withdrawn: %+v", p)
	}
	if got := p.Apply(offering(true)); len(got.Plans) != 2 || got.Plans[0].Name != "free" {
		t.Errorf("another service: %+v", got)
	}
}

// TestRenewal: a server gets another certificate before its own ends, and restarts with it.
func TestRenewal(t *testing.T) {
	c := newCloud(t)
	c.lead()
	c.done(c.create("a", "own-free"))
	before := c.store.Local().DataServers()[0]
	version := func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.running[before.GUID].Version
	}
	old := version()
	c.mu.Lock()
	c.later = 80 * 24 * time.Hour
	c.mu.Unlock()
	c.change(true) // the Keeper looks again
	c.awaitRunning(0)
	c.change(false)
	c.await("another certificate", func(v *state.View) bool {
		s, _ := v.DataServer(before.GUID)
		return string(s.Secrets) != string(before.Secrets)
	})
	c.awaitRunning(1)
	if now := version(); now == old {
		t.Error("the server was not restarted")
	}
}

// TestDirectory: a filesystem service has no server; its node makes a directory of the plan's size, which can only grow.
func TestDirectory(t *testing.T) {
	c := newCloud(t)
	c.lead()
	c.done(c.create("a", "stackato-filesystem-free"))
	c.done(c.key("a"))
	b, _ := c.store.Local().ServiceBinding("key-a")
	if got := string(b.Credentials); got != `{"dir":"/home/stackato/fs/a"}` {
		t.Errorf("credentials %s", got)
	}
	row := c.store.Local().DataServers()[0]
	size := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.files[row.GUID].SizeMB
	}
	if n := size(); n != 512 || len(c.running) > 0 {
		t.Errorf("a directory of %d MB, servers %v", n, c.running)
	}
	plan := func(id string) cf.Job {
		return c.do(cf.OfInstance, cf.OperationUpdate, "a", state.ServiceStart{Operation: cf.ServiceOperation{Change: cf.ServiceChange{PlanGUID: c.plan(id)}}})
	}
	c.done(plan("stackato-filesystem-large"))
	for limit := time.Now().Add(time.Minute); size() != 5120; time.Sleep(time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatalf("a directory of %d MB", size())
		}
	}
	if j := plan("stackato-filesystem-free"); j.State != cf.JobFailed || !strings.Contains(fmt.Sprint(j.Errors), "can only grow") {
		t.Errorf("a smaller plan: %s %v", j.State, j.Errors)
	}
	c.done(c.do(cf.OfInstance, cf.OperationDelete, "a", state.ServiceStart{}))
	c.nothingLeft()
}
