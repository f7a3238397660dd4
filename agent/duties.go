package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/stackato/stackato/agent/catalog"
	"github.com/stackato/stackato/agent/children"
	"github.com/stackato/stackato/agent/dea"
	"github.com/stackato/stackato/agent/desired"
	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/host"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/platform"
	"github.com/stackato/stackato/agent/router"
	"github.com/stackato/stackato/agent/supervise/serfagent"
	"github.com/stackato/stackato/internal/atomicfile"
)

// duties lists the parts of this node in the order in which they need each other.
// What the document takes away ends from the last to the first: the routes are out, then
// apps end, then Nomad's client, which would start them again, then their containers are
// removed, then the firewall, then Consul. The membership itself ends after all of them,
// see life.leave.
func (l *life) duties() []desired.Part {
	health := l.agent.cfg.Ports.HTTP
	parts := []desired.Part{
		{Name: "sealing keys", Apply: l.dropRing},
		{Name: "consul", Apply: l.Children.Consul},
		{Name: l.Host.Name, Apply: l.Host.Apply},
		{Name: "nomad", Apply: l.Children.Nomad},
		{Name: l.Apps.Name, Apply: l.Apps.Apply},
		{Name: l.Router.Name, Apply: l.Router.Apply},
		{Name: routerProcess, Apply: l.Children.Router},
		{Name: "catalog", Apply: func(_ context.Context, d desired.Document) error {
			l.catalog.Set(append(catalog.OfRoles(d, health), l.Host.Servers.Entries(d, health)...))
			return nil
		}},
	}
	if !l.Config.Programs { // no other program is this node's
		parts = slices.DeleteFunc(parts, func(p desired.Part) bool {
			return slices.Contains([]string{"consul", "nomad", routerProcess, "catalog"}, p.Name)
		})
	} else if !l.Config.Platform {
		parts = slices.DeleteFunc(parts, func(p desired.Part) bool { return p.Name == routerProcess })
	}
	return parts
}

// makeParts makes what the duties are about, and starts none of it.
func (l *life) makeParts() (err error) {
	cfg, log := l.agent.cfg, l.Config.Logger
	l.Children = children.New(children.Config{
		Dir: cfg.DataDir, Consul: cfg.Consul, Nomad: cfg.Nomad, DockerSocket: cfg.DockerSocket, Shared: fence.Mounted(cfg.Dir().Fence()), Services: cfg.ServicesDir,
		TLS: serfagent.TLSFiles{CA: cfg.Dir().CAFile(), Cert: cfg.Dir().CertFile(), Key: cfg.Dir().KeyFile()}, WAN: cfg.Timing == "wan", VoterWait: cfg.VoterWait,
		RouterArgs: cfg.routerArgs(), RouterReady: func() error { _, err := l.Router.Ready(); return err },
		Management: func() (consul, nomad string, err error) { return l.Controller.ManagementTokens() }, Logger: log,
	})
	l.catalog, err = catalog.New(children.ConsulHTTP, func() string { return l.Peers.Assignment().ConsulToken }, log)
	if err != nil {
		return err
	}
	l.makeServices()
	l.Loop = desired.NewLoop(l.Peers.Follow, log, l.duties()...)
	return nil
}

// makeServices makes the parts that run inside of the agent.
func (l *life) makeServices() {
	cfg, log := l.agent.cfg, l.Config.Logger
	withPlatform := l.Config.Platform
	l.Host = &host.Part{
		Service: &desired.Service[*host.Host]{
			Name: "containers", Logger: log, Wanted: func(d desired.Document) bool { return withPlatform && d.RunsContainers() },
			Open: func() (*host.Host, error) {
				return host.New(host.Config{
					Peers: l.Peers, RouterPorts: []int{cfg.Ports.RouterHTTP, cfg.Ports.RouterHTTPS}, Servers: host.Servers(cfg.ServicesDir),
					DockerSocket: cfg.DockerSocket, Consul: children.ConsulHTTP, Logger: log,
				}), nil
			},
		},
		DockerSocket: cfg.DockerSocket, Dir: cfg.Dir().Fence(), Servers: host.Servers(cfg.ServicesDir),
	}
	l.Apps = &dea.Service{
		Name: "apps", Logger: log, Wanted: func(d desired.Document) bool { return withPlatform && d.Running().Has(node.DEA) },
		Open: func() (*dea.DEA, error) {
			return dea.New(dea.Config{
				Peers: l.Peers, Dir: cfg.Dir(), DockerSocket: cfg.DockerSocket, Logs: l.Logs, History: l.History, Logger: log, Now: cfg.Now,
				Guarded: func() error { _, err := l.Host.Ready(); return err }, Admit: l.Host.Admit,
				Volumes: filepath.Join(cfg.ServicesDir, string(node.Filesystem)),
			})
		},
		End: func(ctx context.Context, d *dea.DEA) error { return d.End(ctx) },
	}
	l.Router = &router.Service{
		Name: "router", Logger: log, Wanted: func(d desired.Document) bool { return withPlatform && d.Running().Has(node.Router) },
		Open: func() (*router.Router, error) {
			return router.New(router.Config{
				Peers: l.Peers, Dir: cfg.Dir(), Platform: l.agent.platform, HostsFile: cfg.HostsFile, Logs: l.logs(),
				Metrics: l.agent.health.Registry, Logger: log, Now: cfg.Now,
				Confirm: func(ctx context.Context, req *platform.ConfirmRequest) error { return dea.Confirm(ctx, l.Apps, req) },
			})
		},
	}
}

// letGo ends what runs inside of the agent when that ends. Containers run on.
func (l *life) letGo(ctx context.Context) error {
	<-ctx.Done()
	l.Router.Stop() // first: it asks the others
	l.Apps.Stop()
	l.Host.Stop()
	return nil
}

// dropRing deletes the sealing keys of a node that lost the controller role while
// its agent did not run, or before it had taken the role over.
func (l *life) dropRing(_ context.Context, d desired.Document) error {
	if l.Controller != nil || d.Self.Roles.Has(node.Controller) {
		return nil
	}
	if _, err := os.Stat(l.Config.Dir.RingFile()); os.IsNotExist(err) {
		return nil
	}
	return atomicfile.Remove(l.Config.Dir.RingFile())
}

// routerProcess is the part of the node that runs the router; see agent/router for what
// the process asks of the agent.
const routerProcess = "router's process"

// routerArgs say how the router's process is started.
func (c Config) routerArgs() []string {
	return []string{
		fmt.Sprintf("-http=:%d", c.Ports.RouterHTTP), fmt.Sprintf("-https=:%d", c.Ports.RouterHTTPS), fmt.Sprintf("-health=:%d", c.Ports.RouterHealth),
		"-cgroup=stackato-router",
	}
}
