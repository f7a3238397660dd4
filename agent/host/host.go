// Package host keeps what every container on this node needs, whatever runs in it:
// the firewall between containers, nodes and the rest of the world, and names.
package host

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stackato/stackato/agent/desired"
	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/peers"
	"github.com/stackato/stackato/agent/resolver"
)

// Config is what a Host gets from its node.
type Config struct {
	Peers *peers.Peers
	// RouterPorts are the public ports of routers: containers reach them as everybody does.
	RouterPorts []int
	Servers     Servers
	// DockerSocket is where the engine answers.
	DockerSocket string
	// Consul is the address of the node's Consul API.
	Consul string
	Logger *slog.Logger
}

// Host is what containers need while a node runs them.
type Host struct {
	cfg   Config
	guard *fence.Guard
	names *resolver.Resolver
}

// New makes a Host and starts nothing.
func New(cfg Config) *Host {
	r := reach{cfg.Peers, cfg.RouterPorts}
	return &Host{
		cfg: cfg,
		guard: fence.NewGuard(fence.GuardConfig{
			Nodes: r.nodes, Routers: r.routers, Allow: r.publicPorts, Resolver: resolver.Address, Logger: cfg.Logger,
		}),
		names: resolver.New(resolver.Config{Domain: cfg.Peers.Assignment().Domain, Routers: r.forApps, Logger: cfg.Logger}),
	}
}

// Run keeps firewall and names until ctx is done. The rules stay then: containers
// run on while the agent is replaced. See [Clear].
func (h *Host) Run(ctx context.Context) error {
	if err := fence.RaiseLimits("/proc/sys"); err != nil {
		h.cfg.Logger.Warn("limits that all containers of this node share are low", "error", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return h.guard.Run(ctx) })
	group.Go(func() error { return h.names.Run(ctx) })
	started := make(chan struct{}, 1)
	group.Go(func() error { return h.serveServers(ctx, started) })
	group.Go(func() error { return watchServers(ctx, h.cfg, started) })
	group.Go(func() error {
		for {
			_, changed := h.cfg.Peers.Watch()
			h.guard.Changed()
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			}
		}
	})
	return group.Wait()
}

// Admit says which containers may connect to which servers of data services.
func (h *Host) Admit(ctx context.Context, all []fence.Admission) error {
	return h.guard.Admit(ctx, all)
}

// Ready returns nil when containers are guarded.
func (h *Host) Ready() error { return h.guard.Ready() }

// Part is a node's place for containers, as a part of desired.Loop: it has to end
// after whatever starts containers.
type Part struct {
	*desired.Service[*Host]
	// DockerSocket is where the engine answers, Dir that of fence.
	DockerSocket, Dir string
	Servers           Servers
	// Moving is held while the data of Servers are relocated.
	Moving sync.Mutex

	cleared bool // belongs to Apply
}

// admitWithin bounds how long Admit waits for the firewall of an agent that starts.
const admitWithin = 2 * time.Second

// Admit is Host.Admit, as soon as there is a Host when the agent starts.
func (p *Part) Admit(ctx context.Context, all []fence.Admission) error {
	for limit := time.Now().Add(admitWithin); ; {
		h, err := p.Serving()
		if err == nil {
			return h.Admit(ctx, all)
		}
		if time.Now().After(limit) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Apply is for desired.Part. On a node without apps it removes what is left of their
// containers, and only then the firewall around them.
func (p *Part) Apply(ctx context.Context, d desired.Document) error {
	if err := p.Service.Apply(ctx, d); err != nil {
		return err
	}
	if d.Running().Has(node.DEA) {
		p.cleared = false
		return nil
	}
	if p.cleared {
		return nil
	}
	if !d.RunsContainers() {
		if err := p.Servers.end(ctx, p.DockerSocket); err != nil {
			return err
		}
	}
	err := Clear(ctx, p.DockerSocket, p.Dir, d.RunsContainers())
	p.cleared = err == nil
	return err
}

// Clear removes the containers of apps and then, unless the node goes on to run
// others, firewall and names. dir is fence's: a machine that has none never ran
// apps, and what is there belongs to somebody else.
func Clear(ctx context.Context, dockerSocket, dir string, others bool) error {
	if _, err := os.Stat(dir); err != nil {
		return nil
	}
	engine := fence.NewEngine(dockerSocket)
	defer engine.Close()
	if err := engine.Clear(ctx, dir); err != nil {
		return fmt.Errorf("remove the containers of apps; the firewall around them stays until then: %w", err)
	}
	if others {
		return nil
	}
	if err := fence.NewGuard(fence.GuardConfig{}).Remove(ctx); err != nil {
		return fmt.Errorf("remove the firewall chains STACKATO-*: %w", err)
	}
	return resolver.New(resolver.Config{}).Remove(ctx)
}
