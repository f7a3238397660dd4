// Package controller is what the controller role does inside of the agent: its part in
// consensus, the operations that build on it, and the Primary's work outside of Raft. The
// Cloud Controller, which runs beside it, is the folder controller/ of the repository.
package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/stackato/stackato/agent/children"
	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/cluster/pki"
	"github.com/stackato/stackato/agent/consensus"
	"github.com/stackato/stackato/agent/datadir"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/peers"
	"github.com/stackato/stackato/agent/platform"
	"github.com/stackato/stackato/agent/rpc"
	"github.com/stackato/stackato/agent/supervise/consul"
	"github.com/stackato/stackato/agent/supervise/nomad"
	"github.com/stackato/stackato/internal/atomicfile"
	"github.com/stackato/stackato/internal/buildinfo"
	"github.com/stackato/stackato/wire/rpcerr"
)

// Config is what a controller gets from its node.
type Config struct {
	Peers    *peers.Peers
	Dir      datadir.Dir
	Server   *rpc.Server // Raft goes over its port
	Timing   consensus.Timing
	Platform platform.Platform // nil: a member only
	APIPort  int
	Logs     platform.LogStore
	Children bool // this node runs Consul and Nomad
	// Applied asks a node how far it has applied the log.
	Applied func(context.Context, node.Node) (uint64, error)
	// Machines keeps the groups of machines while this node leads.
	Machines func(context.Context)
	Logger   *slog.Logger
	Now      func() time.Time
}

// Controller is a node's part in consensus and what builds on it. A nil one is that of a
// node without the role. It implements peers.Tables.
type Controller struct {
	Consensus *consensus.Node
	Cluster   *cluster.Controller
	Registry  *consensus.Registry
	Cloud     platform.CloudController // nil without a platform

	cfg     Config
	primary *primaryWork
}

// Open opens the replicated state on this node.
func Open(ctx context.Context, cfg Config) (*Controller, error) {
	ring, err := Ring(ctx, cfg.Peers, cfg.Dir)
	if err != nil {
		return nil, err
	}
	c := &Controller{cfg: cfg, Registry: cluster.Registry()}
	if cfg.Platform != nil {
		cfg.Platform.Register(c.Registry)
	}
	c.Consensus, err = consensus.Open(consensus.Config{
		ID: cfg.Peers.Self.ID, Address: cfg.Peers.Assignment().Self.RPCAddr(), Dir: cfg.Dir.Raft(),
		Timing: cfg.Timing, Stream: raftStream{cfg.Server.Raft(), cfg.Peers}, Peers: cluster.Peers{Client: cfg.Peers.Client},
		Logger: cfg.Logger, Lead: c.lead,
	}, c.Registry)
	if err != nil {
		return nil, err
	}
	c.Cluster = cluster.NewController(cluster.Config{
		Self: cfg.Peers.Self.ID, Consensus: c.Consensus, Ring: ring, RingFile: cfg.Dir.RingFile(), Now: cfg.Now, Hints: cfg.Peers,
		Version: buildinfo.Version, Logger: cfg.Logger, Admitted: c.admitted, Removed: c.removed, MayLose: c.mayLose,
	})
	c.primary = newPrimaryWork(c)
	err = c.bootstrap()
	if err == nil && cfg.Platform != nil {
		c.Cloud, err = cfg.Platform.Controller(c.cloudEnv(ring))
	}
	if err != nil {
		return nil, errors.Join(err, c.Consensus.Close())
	}
	return c, nil
}

// mayLose implements cluster.Config.MayLose.
func (c *Controller) mayLose(ctx context.Context, n node.Node, roles node.RoleSet) error {
	if c.Cloud == nil {
		return nil
	}
	return c.Cloud.MayLose(ctx, n, roles)
}

// Operations are those on the cluster's tables, nil without the role.
func (c *Controller) Operations() *cluster.Controller {
	if c == nil {
		return nil
	}
	return c.Cluster
}

// InGroup reports whether Raft on this node knows of a group.
func (c *Controller) InGroup() bool {
	if c == nil {
		return false
	}
	servers, _ := c.Consensus.Servers()
	return len(servers) > 0
}

// Leader implements peers.Tables.
func (c *Controller) Leader() node.ID {
	id, _, _ := c.Consensus.Leader()
	return id
}

// Known implements peers.Tables.
func (c *Controller) Known(id node.ID, since uint64) (n node.Node, belongs, shown bool) {
	return c.Cluster.Known(id, since)
}

// ManagementTokens are those of Consul and Nomad, "" without the role.
func (c *Controller) ManagementTokens() (consul, nomad string, err error) {
	if c == nil {
		return "", "", nil
	}
	return c.Cluster.ManagementTokens()
}

// AdmitRaft lets a member of the Raft group in that this node's own tables do not show as a controller: a starting
// controller learns of members only through Raft itself, and a Primary that has lost the role leads until it has handed over.
func (c *Controller) AdmitRaft(id pki.Identity) bool {
	if c == nil {
		return false
	}
	servers, _ := c.Consensus.Servers()
	if len(servers) == 0 { // new here: the leader's first contact tells us
		return slices.Contains(id.DNSNames, pki.ConsulServerName) // only voters have it
	}
	return slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.ID == id.ID })
}

// bootstrap makes a new group on the first node of a cluster.
func (c *Controller) bootstrap() error {
	f, err := c.cfg.Dir.Founding()
	if err != nil || f == nil {
		return err
	}
	has, err := c.Consensus.HasState()
	if err != nil || has {
		return err
	}
	return c.Consensus.Bootstrap()
}

// Run writes the founding of a new cluster into Raft; then it waits.
func (c *Controller) Run(ctx context.Context) error {
	f, err := c.cfg.Dir.Founding()
	if err != nil {
		return err
	}
	if f != nil {
		err := retry(ctx, func() error {
			if err := c.Consensus.ReportSelf(ctx); err != nil {
				return err
			}
			return c.Cluster.Found(ctx, *f)
		})
		if err != nil && !errors.Is(err, rpcerr.Conflict) {
			return err
		}
		if err := atomicfile.Remove(c.cfg.Dir.FoundingFile()); err != nil {
			return err
		}
	}
	if err := retry(ctx, c.writeToolsFile); err != nil && ctx.Err() == nil {
		c.cfg.Logger.Warn("write the file for the consul and nomad tools", "err", err)
	}
	<-ctx.Done()
	return nil
}

// writeToolsFile lets operators use the ordinary consul and nomad commands on
// a controller, as root: "set -a; . tools.env".
func (c *Controller) writeToolsFile() error {
	consulToken, nomadToken, err := c.Cluster.ManagementTokens()
	if err != nil { // a node that just joined does not have the tables yet
		return rpcerr.New(rpcerr.Unavailable, "%w", err)
	}
	text := fmt.Sprintf("# For the consul and nomad commands on this controller: set -a; . %s\n"+
		"CONSUL_HTTP_ADDR=%s\nCONSUL_HTTP_TOKEN=%s\nNOMAD_ADDR=http://%s\nNOMAD_TOKEN=%s\n",
		c.cfg.Dir.ToolsFile(), children.ConsulHTTP, consulToken, children.NomadHTTP, nomadToken)
	return atomicfile.Write(c.cfg.Dir.ToolsFile(), []byte(text), 0o600)
}

// lead does the Primary's work in the given term.
func (c *Controller) lead(ctx context.Context, term uint64) {
	var wg sync.WaitGroup
	wg.Go(func() { c.primary.run(ctx, term) })
	if c.Cloud != nil {
		wg.Go(func() { c.Cloud.Lead(ctx, term) })
		wg.Go(func() { c.cfg.Machines(ctx) })
	}
	wg.Wait()
}

// admitTimeout bounds what is done in Consul for a node that comes or goes.
const admitTimeout = 3 * time.Second

// admitted makes the Consul token of a node that joins before its Consul
// starts: Consul remembers for 30 s that a token does not exist. What fails
// here is made up for by the Primary.
func (c *Controller) admitted(ctx context.Context, n node.Node) {
	err := c.withConsul(ctx, func(ctx context.Context, client *consul.Client) error {
		return c.primary.ensureConsulToken(ctx, client, n)
	})
	if err != nil {
		c.cfg.Logger.Warn("make the joining node's Consul token; the Primary will", "joining", n.Name, "err", err)
	}
}

// removed ends the Consul token of a node that was taken out.
func (c *Controller) removed(ctx context.Context, n node.Node) {
	err := c.withConsul(ctx, func(ctx context.Context, client *consul.Client) error {
		return client.RemoveNodeToken(ctx, n.Name, string(n.ID))
	})
	if err != nil {
		c.cfg.Logger.Error("delete the Consul token of a node that was removed", "removed", n.Name,
			"err", err, "hint", "consul acl token delete -accessor-id "+string(n.ID))
	}
}

// withConsul calls fn with the management token, for a short time.
func (c *Controller) withConsul(ctx context.Context, fn func(context.Context, *consul.Client) error) error {
	if !c.cfg.Children {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	client, _, err := c.programs()
	if err != nil {
		return err
	}
	return fn(ctx, client)
}

// programs returns this machine's Consul and Nomad as the Primary administers them.
func (c *Controller) programs() (*consul.Client, *nomad.Client, error) {
	consulToken, nomadToken, err := c.Cluster.ManagementTokens()
	return consul.NewClient(children.ConsulHTTP, consulToken), nomad.NewClient(children.NomadHTTP, nomadToken), err
}
