package nomad

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/hashicorp/nomad/api"
	"go.uber.org/goleak"

	"github.com/stackato/stackato/agent/supervise"
	"github.com/stackato/stackato/agent/supervise/serfagent"
	"github.com/stackato/stackato/agent/supervise/supervisetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a Nomad agent of a test.
type node struct {
	Config
	*Client
	child  *supervise.Child
	detach func()
}

// cluster is what the agents of one test cluster share.
type cluster struct {
	binary string
	ca     *supervisetest.CA
	gossip string
	secret string
}

func newCluster(t *testing.T) cluster {
	return cluster{
		binary: supervisetest.Binary(t, Required), ca: supervisetest.NewCA(t),
		gossip: supervisetest.GossipKey(), secret: uuid.NewString(),
	}
}

// config describes a server with ports of its own.
func (cl cluster) config(t *testing.T, name, ip string) Config {
	t.Helper()
	cert, key := cl.ca.Issue(t, name, true)
	p := supervisetest.Ports(t, ip, 3)
	dir := supervisetest.Dir(t)
	return Config{Common: serfagent.Common{
		Binary: cl.binary, Dir: filepath.Join(dir, "nomad"), LogFile: filepath.Join(dir, name+".log"), BindAddr: ip,
		NodeName: name, NodeID: uuid.NewString(), Server: true,
		GossipKey: cl.gossip, TLS: serfagent.TLSFiles{CA: cl.ca.File, Cert: cert, Key: key}, Stabilization: time.Second,
	}, Ports: Ports{HTTP: p[0], RPC: p[1], Serf: p[2]}}
}

// withClient turns on the client, which needs root.
func withClient(t *testing.T, c Config) Config {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a Nomad client needs root")
	}
	c.Client = ClientConfig{
		Enabled: true, Interface: "lo", SharedEngine: true, Meta: map[string]string{"zone": "a"},
		HostVolumes: map[string]string{"fence": c.Dir},
	}
	return c
}

// start writes the configuration and supervises the agent.
func start(t *testing.T, c Config, secret string) *node {
	t.Helper()
	if _, err := c.Write(); err != nil {
		t.Fatal(err)
	}
	spec, err := c.Spec()
	if err != nil {
		t.Fatal(err)
	}
	n := &node{Config: c, Client: NewClient(c.HTTPAddress(), secret)}
	n.child, n.detach = supervisetest.Run(t, spec, supervise.Options{Ready: n.Client.Ready})
	return n
}

func TestServerAndClientKilledAdoptedReconfigured(t *testing.T) {
	cl := newCluster(t)
	c := withClient(t, cl.config(t, "alpha", "127.0.0.1"))
	c.BootstrapExpect = 1
	begin := time.Now()
	n := start(t, c, cl.secret)
	st := supervisetest.Ready(t, n.child, 15*time.Second)
	if err := n.BootstrapACL(t.Context(), cl.secret); err != nil {
		t.Fatal(err)
	}
	t.Logf("usable after %v", time.Since(begin))

	t.Run("ACL", func(t *testing.T) { checkACL(t, n, cl.secret) })
	t.Run("scheduler", func(t *testing.T) { checkScheduler(t, n) })
	t.Run("node", func(t *testing.T) { checkNode(t, n) })

	t.Run("certificate renewed", func(t *testing.T) { checkRenewal(t, n, cl) })

	t.Run("killed", func(t *testing.T) {
		if err := syscall.Kill(st.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		again := awaitOther(t, n.child, st.PID)
		if again.Restarts != 1 || again.LastExit != "signal: killed" {
			t.Errorf("status %+v", again)
		}
		st = again
		// Whether its server knows it in time or not: sooner than Nomad itself
		// tries again.
		supervisetest.Eventually(t, 14*time.Second, "client registered again", n.Registered)
	})
	t.Run("agent restarted", func(t *testing.T) {
		n.detach()
		m := start(t, n.Config, cl.secret)
		got := supervisetest.Ready(t, m.child, 5*time.Second)
		if got.PID != st.PID || !got.Adopted {
			t.Errorf("status %+v, want process %d adopted", got, st.PID)
		}
		t.Run("configuration changed", func(t *testing.T) { checkReconfigured(t, m) })
		m.detach()
		n = m
	})
	m := start(t, n.Config, cl.secret) // stopped at the end of the test
	supervisetest.Ready(t, m.child, 15*time.Second)
	if err := m.BootstrapACL(t.Context(), cl.secret); err != nil {
		t.Errorf("the token after restarts: %v", err)
	}
}

// checkScheduler wants work to be spread, and what else an operator has set to
// stay.
func checkScheduler(t *testing.T, n *node) {
	conf := func() (out *api.SchedulerConfiguration) {
		t.Helper()
		err := n.Call(t.Context(), "read", func(a *api.Client) error {
			r, _, err := a.Operator().SchedulerGetConfiguration(nil)
			if err == nil {
				out = r.SchedulerConfig
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	set := conf()
	set.PreemptionConfig.BatchSchedulerEnabled = true
	if err := n.Call(t.Context(), "write", func(a *api.Client) error {
		_, _, err := a.Operator().SchedulerSetConfiguration(set, nil)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if err := n.SpreadLoad(t.Context()); err != nil {
		t.Fatal(err)
	}
	first := conf()
	if first.SchedulerAlgorithm != api.SchedulerAlgorithmSpread || !first.PreemptionConfig.BatchSchedulerEnabled {
		t.Errorf("the scheduler has %+v", first)
	}
	if err := n.SpreadLoad(t.Context()); err != nil || conf().ModifyIndex != first.ModifyIndex {
		t.Errorf("the second time wrote something, or: %v", err)
	}
}

func awaitOther(t *testing.T, c *supervise.Child, pid int) (st supervise.Status) {
	t.Helper()
	supervisetest.Eventually(t, 20*time.Second, "another process", func(context.Context) error {
		if st = c.Status(); st.State != supervise.Running || st.PID == pid {
			return fmt.Errorf("status %+v", st)
		}
		return nil
	})
	return st
}

func checkACL(t *testing.T, n *node, secret string) {
	ctx := t.Context()
	if err := n.BootstrapACL(ctx, secret); err != nil {
		t.Errorf("the second time: %v", err)
	}
	if err := n.BootstrapACL(ctx, uuid.NewString()); !errors.Is(err, ErrForeignToken) {
		t.Errorf("with another secret: %v", err)
	}
	anonymous := NewClient(n.HTTPAddress(), "")
	if _, err := anonymous.NodeList(ctx); statusCode(err) != 403 {
		t.Errorf("list without a token: %v", err)
	}
	for who, c := range map[string]*Client{"nobody": anonymous, "a stranger": NewClient(n.HTTPAddress(), uuid.NewString())} {
		err := c.Call(ctx, "register", func(a *api.Client) error {
			j := api.NewBatchJob("intruder", "intruder", "global", 50)
			j.AddTaskGroup(api.NewTaskGroup("intruder", 1).AddTask(api.NewTask("intruder", "docker")))
			_, _, err := a.Jobs().Register(j, nil)
			return err
		})
		if statusCode(err) != 403 {
			t.Errorf("%s registers a job: %v", who, err)
		}
	}
	if err := anonymous.Ready(ctx); err != nil {
		t.Errorf("Ready without a token: %v", err)
	}
}

func checkNode(t *testing.T, n *node) {
	ctx := t.Context()
	var got []Node
	took := supervisetest.Eventually(t, 15*time.Second, "node registered", func(ctx context.Context) (err error) {
		got, err = n.NodeList(ctx)
		if err == nil && (len(got) != 1 || got[0].Status != "ready") {
			err = fmt.Errorf("nodes %+v", got)
		}
		return err
	})
	t.Logf("node ready after %v: %+v", took, got)
	if got[0].ID != n.NodeID || got[0].Name != n.NodeName {
		t.Errorf("node %+v, want id %s", got[0], n.NodeID)
	}
	if _, err := os.Stat("/var/run/docker.sock"); err == nil {
		supervisetest.Eventually(t, 15*time.Second, "Docker", func(ctx context.Context) error { return n.dockerReady(ctx) })
	}
	yes := "true"
	for range 2 {
		if err := n.SetNodeMeta(ctx, n.NodeID, map[string]*string{"role_dea": &yes, "zone": nil}); err != nil {
			t.Fatal(err)
		}
	}
	meta, err := n.NodeMeta(ctx, n.NodeID)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[string]string{"role_dea": "true"}, meta); diff != "" && (meta["role_dea"] != "true" || meta["zone"] != "") {
		t.Errorf("metadata %s", diff)
	}
	checkDetails(t, n)
}

// dockerReady returns nil when the client has a healthy Docker driver.
func (n *node) dockerReady(ctx context.Context) error {
	return n.Call(ctx, "read the node", func(a *api.Client) error {
		info, _, err := a.Nodes().Info(n.NodeID, nil)
		if err != nil {
			return err
		}
		if d := info.Drivers["docker"]; d == nil || !d.Healthy {
			return errors.New("its Docker driver is not healthy")
		}
		return nil
	})
}

func checkReconfigured(t *testing.T, n *node) {
	before := n.child.Status()
	n.RetryJoin = []string{"127.0.0.9"} // needs no restart
	if err := serfagent.Apply(t.Context(), n.child, n.Config); err != nil || n.child.Status().PID != before.PID {
		t.Fatalf("%v, status %+v; want the same process", err, n.child.Status())
	}
	supervisetest.Eventually(t, 5*time.Second, "ready after a reload", n.Ready)
	n.RetryJoin = nil
	n.Config.Client.CPUTotal = 5000
	if err := serfagent.Apply(t.Context(), n.child, n.Config); err != nil {
		t.Fatal(err)
	}
	st := awaitOther(t, n.child, before.PID)
	if st.LastExit == "signal: killed" || st.Restarts != before.Restarts {
		t.Errorf("status %+v, want a graceful restart", st)
	}
	supervisetest.Eventually(t, 15*time.Second, "node ready", func(ctx context.Context) error {
		l, err := n.NodeList(ctx)
		if err == nil && (len(l) != 1 || l[0].Status != "ready") {
			err = fmt.Errorf("nodes %+v", l)
		}
		return err
	})
}

// checkRenewal replaces the certificate's files: a reload takes them over in
// the running process.
func checkRenewal(t *testing.T, n *node, cl cluster) {
	pid := n.child.Status().PID
	addr := fmt.Sprintf("%s:%d", n.BindAddr, n.Ports.RPC)
	serial := func() (string, error) {
		s, err := cl.ca.ServerSerial(t.Context(), addr, 0x04, n.TLS.Cert, n.TLS.Key)
		if err != nil {
			return "", err
		}
		return s.String(), nil
	}
	before, err := serial()
	if err != nil {
		t.Fatal(err)
	}
	cl.ca.Issue(t, n.NodeName, true)
	if err := n.child.Signal(t.Context(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	supervisetest.Eventually(t, 5*time.Second, "new certificate", func(context.Context) error {
		now, err := serial()
		if err == nil && now == before {
			err = supervisetest.ErrNotYet
		}
		return err
	})
	supervisetest.Eventually(t, 5*time.Second, "ready after a reload", n.Ready) // it reopens its HTTP port last
	supervisetest.Eventually(t, 15*time.Second, "a leader after a reload", func(ctx context.Context) error {
		_, err := n.Leader(ctx)
		return err
	})
	if st := n.child.Status(); st.PID != pid {
		t.Errorf("status %+v, want the same process", st)
	}
}
