package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/stackato/stackato/agent/apptail"
	"github.com/stackato/stackato/agent/catalog"
	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/cluster/pki"
	"github.com/stackato/stackato/agent/consensus"
	"github.com/stackato/stackato/agent/controller"
	"github.com/stackato/stackato/agent/dea"
	"github.com/stackato/stackato/agent/follow"
	"github.com/stackato/stackato/agent/host"
	"github.com/stackato/stackato/agent/local"
	"github.com/stackato/stackato/agent/machines"
	"github.com/stackato/stackato/agent/member"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/ops"
	"github.com/stackato/stackato/agent/peers"
	"github.com/stackato/stackato/agent/platform"
	"github.com/stackato/stackato/agent/router"
	"github.com/stackato/stackato/agent/rpc"
	"github.com/stackato/stackato/wire/logs"
)

// life is one life of the machine as a member of a cluster. It ends with the agent, when
// the node leaves, and when it becomes a controller or is one no more.
type life struct {
	*ops.Node
	agent   *Agent
	server  *rpc.Server
	catalog *catalog.Registrar

	// ending gets the reason why this life is over: what to do before the
	// next one begins (nil: nothing).
	ending chan func() error
}

// pingTimeout is when a connection to a node counts as dead, 0 for that of
// agent/rpc. Tests set it before they begin.
var pingTimeout time.Duration

// raftTiming returns the timers of a profile. Tests set it before they begin.
var raftTiming = consensus.TimingProfile

// newLife reads what the node has on disk. It starts nothing.
func newLife(a *Agent) (*life, error) {
	p, err := peers.New(a.cfg.Dir(), a.cfg.Now, rpc.ClientConfig{Observe: a.health.ObserveRPC, PingTimeout: pingTimeout}, a.log)
	if err != nil {
		return nil, err
	}
	cfg := a.operations()
	cfg.Logger = a.log.With("node", p.Self.Name)
	l := &life{Node: &ops.Node{Config: cfg, Peers: p}, agent: a, ending: make(chan func() error, 1)}
	return l, l.makeParts()
}

// run starts everything in order, and stops it in reverse order when ctx is
// done or this life is over; started is called in between. It returns what to
// do before the next life.
func (l *life) run(ctx context.Context, started func()) (again func() error, err error) {
	parts := newLifecycle(ctx)
	defer l.Peers.Client.Close()
	if err := l.start(ctx, parts); err != nil {
		return nil, errors.Join(err, parts.stop())
	}
	started()
	select {
	case <-ctx.Done():
	case err = <-parts.failed:
	case again = <-l.ending:
	}
	return again, errors.Join(err, parts.stop())
}

// start brings the parts up: trust first, then those who need it. When it
// fails, nothing of it is left.
func (l *life) start(ctx context.Context, parts *lifecycle) error {
	if err := follow.RenewOffline(l.Peers, l.Config.Dir, l.Config.Logger); err != nil {
		return err
	}
	if err := l.open(ctx); err != nil {
		return err
	}
	parts.start("RPC", l.server.Run)
	if l.Controller != nil {
		parts.start("consensus", l.Controller.Consensus.Run)
		parts.start("controller", l.Controller.Run)
	}
	if l.Logs != nil {
		parts.start("logs of apps", l.Logs.Run)
		parts.start("history of apps", l.keepHistory)
	}
	parts.start("gossip", l.Peers.Gossip.Run)
	parts.start("Consul and Nomad", l.Children.Run)
	if l.Config.Programs { // else the Consul on this machine is somebody else's
		parts.start("catalog", l.catalog.Run)
	}
	parts.start("services", l.letGo)
	parts.start("duties", l.Loop.Run)
	if l.Controller != nil && l.Controller.Cloud != nil {
		parts.start("Cloud Controller", l.Controller.Cloud.Run)
	}
	parts.start("following the cluster", l.Follower.Run)
	return nil
}

// open makes what other nodes talk to, and starts none of it.
func (l *life) open(ctx context.Context) (err error) {
	self, cfg := l.Peers.Assignment().Self, l.agent.cfg
	listener, err := net.Listen("tcp", net.JoinHostPort(self.Address, fmt.Sprint(self.RPCPort)))
	if err != nil {
		return fmt.Errorf("RPC: %w (is the address %s still this machine's?)", err, self.Address)
	}
	defer func() {
		if err == nil {
			return
		}
		err = errors.Join(err, listener.Close())
		if l.Controller != nil {
			err = errors.Join(err, l.Controller.Consensus.Close())
		}
	}()
	l.server, err = rpc.NewServer(rpc.Config{
		Listener: listener, Credentials: l.Peers.Credentials, Members: l.Peers, Logger: l.Config.Logger,
		Observe: l.agent.health.ObserveRPC, AdmitRaft: func(id pki.Identity) bool { return l.Controller.AdmitRaft(id) },
	})
	if err != nil {
		return err
	}
	if l.Config.Platform {
		if l.Logs, err = apptail.OpenStore(apptail.StoreConfig{Dir: l.Config.Dir.Path("logs", "apps"), Log: l.Config.Logger}); err != nil {
			return err
		}
		if l.History, err = apptail.OpenHistory(l.Config.Dir.Path("logs", "history"), l.Config.Logger, l.Config.Now); err != nil {
			return err
		}
	}
	if self.Roles.Has(node.Controller) {
		if err := l.openController(ctx); err != nil {
			return err
		}
	}
	l.Follower = follow.New(follow.Config{
		Peers: l.Peers, Dir: l.Config.Dir, Server: l.server, Controller: l.Controller, Children: l.Children,
		CertificateChanged: l.certificateChanged, Over: l.over, Logger: l.Config.Logger, Now: l.Config.Now,
	})
	l.serve(l.server)
	profile := member.LAN
	if cfg.Timing == "wan" {
		profile = member.WAN
	}
	return l.Peers.JoinGossip(profile)
}

// serve registers what this node answers to others.
func (l *life) serve(s rpc.Registrar) {
	cluster.Serve(s, l.Controller.Operations)
	controller.Serve(s, l.Controller)
	local.Register(s, l.agent.ops, l.Config.Logger)
	ops.Serve(s, l.Node)
	dea.Serve(s, l.Apps)
	host.Serve(s, l.Host)
	router.Serve(s, l.Router)
}

// Methods lists what nodes answer each other.
func Methods() []rpc.MethodInfo {
	mux := rpc.NewMux(nil, nil)
	(&life{Node: &ops.Node{Host: &host.Part{}}, agent: &Agent{}}).serve(mux)
	return mux.Methods()
}

func (l *life) openController(ctx context.Context) error {
	timing, err := raftTiming(l.agent.cfg.Timing)
	if err != nil {
		return err
	}
	l.Machines = machines.NewKeeper(l.agent.ops.Machines(), l.Config.Logger, l.Config.Now)
	c, err := controller.Open(ctx, controller.Config{
		Machines: l.Machines.Run,
		Peers:    l.Peers, Dir: l.Config.Dir, Server: l.server, Timing: timing, Platform: l.agent.platform, APIPort: l.agent.cfg.Ports.API,
		Logs: l.logs(), Children: l.Config.Programs, Logger: l.Config.Logger, Now: l.Config.Now,
		Applied: func(ctx context.Context, n node.Node) (uint64, error) { return ops.Applied(ctx, l.Peers, n) },
	})
	if err != nil {
		return err
	}
	l.Controller, l.Peers.Tables = c, c
	return nil
}

// certificateChanged tells the programs on this node.
func (l *life) certificateChanged(ctx context.Context) {
	l.Children.ReloadTLS(ctx)
	if r, err := l.Router.Get(); err == nil {
		r.CertificateChanged()
	}
}

// over ends this life; next, if not nil, is done before another begins.
func (l *life) over(next func() error) {
	select {
	case l.ending <- next:
	default: // it is over already
	}
}

// keepHistory runs the history of apps and shows its last figures to Prometheus.
func (l *life) keepHistory(ctx context.Context) error {
	if err := l.agent.health.Registry.Register(l.History); err != nil {
		return fmt.Errorf("metrics of apps: %w", err)
	}
	defer l.agent.health.Registry.Unregister(l.History)
	return l.History.Run(ctx)
}

// logs keeps lines of apps' logs for the platform.
func (l *life) logs() platform.LogStore { return logStore{l.Node} }

type logStore struct{ node *ops.Node }

// Append implements platform.LogStore; a line that cannot be kept is reported once in
// a while by the store's user, never to the app.
func (s logStore) Append(line logs.Line) {
	keep := s.node.Logs.Append
	if line.Figures {
		keep = s.node.History.Append
	}
	if err := keep(line); err != nil {
		s.node.Config.Logger.Debug("keep a line of an app's log", "app", line.AppGUID, "err", err)
	}
}
