package ops

import (
	"context"
	"errors"
	"slices"

	"github.com/stackato/stackato/agent/children"
	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/cluster/pki"
	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/host"
	"github.com/stackato/stackato/agent/inspect"
	"github.com/stackato/stackato/agent/local"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/peers"
	"github.com/stackato/stackato/agent/platform"
	"github.com/stackato/stackato/agent/rpc"
	"github.com/stackato/stackato/agent/supervise"
	"github.com/stackato/stackato/agent/supervise/consul"
	"github.com/stackato/stackato/agent/supervise/nomad"
	"github.com/stackato/stackato/internal/buildinfo"
)

// Inspect implements local.Backend.
func (b information) Inspect(ctx context.Context, names []string, p local.Progress) ([]local.Finding, error) {
	env := inspect.Env{
		Now: b.Now, Version: buildinfo.Version, DataDir: string(b.Dir), Files: inspect.SecretFiles(string(b.Dir)),
		Docker: b.dockerInfo, Programs: b.programs, Logger: b.Logger,
		Ports: inspect.NodePorts(node.Node{RPCPort: b.RPCPort, GossipPort: b.GossipPort}, true, b.Listens),
	}
	if r := b.node(); r != nil {
		inspection{r}.describe(&env)
	}
	return inspect.Run(ctx, env, names, func(name string) { p(local.Step{Name: name, State: local.StepStarted}) })
}

// dockerInfo asks the Docker Engine what it is.
func (m *machine) dockerInfo(ctx context.Context) (fence.Info, error) {
	e := fence.NewEngine(m.DockerSocket)
	defer e.Close()
	return e.Info(ctx)
}

// programs tells which Consul and Nomad the node would run.
func (m *machine) programs(ctx context.Context) []inspect.Program {
	needsNomad := true
	if r := m.node(); r != nil {
		needsNomad = r.Peers.Document().RunsNomad()
	}
	var out []inspect.Program
	for _, p := range []inspect.Program{{Need: consul.Required, Needed: true}, {Need: nomad.Required, Needed: needsNomad}} {
		path := m.Consul
		if p.Need.Name == nomad.Required.Name {
			path = m.Nomad
		}
		bin, err := children.Locate(ctx, p.Need, path)
		var wrong *supervise.BinaryError
		switch {
		case err == nil:
			p.Version, p.Path = bin.Version.String(), bin.Path
		case errors.As(err, &wrong) && len(wrong.Rejected) > 0:
			p.Version, p.Path = wrong.Rejected[0].Version.String(), wrong.Rejected[0].Path
		}
		p.Err = err
		out = append(out, p)
	}
	return out
}

// inspection tells the checks what a member knows.
type inspection struct{ *Node }

// describe fills in what a member knows.
func (r inspection) describe(env *inspect.Env) {
	a := r.Peers.Assignment()
	env.Configured, env.Micro, env.Self, env.Nodes = true, a.Micro, a.Self, a.Nodes
	env.Voter, env.ClusterID = a.IsVoter(), a.ClusterID
	env.Certificate = r.Peers.Credentials.Leaf()
	env.Authorities, _ = pki.ParseBundle(a.Authorities) // what cannot be parsed was never taken over
	env.SiteCertificates = r.siteCertificates()
	env.Clocks, env.Quorum, env.Gossip = r.clocks, r.quorum, r.gossipSeen
	if env.Platform = r.Config.Platform; env.Platform {
		env.Apps = r.appDifferences
		env.ServicesDir = string(r.Host.Servers)
		env.ServicesDisk = func() []string { return host.DescribeDisk(r.Host.Servers, a.Self.Roles.Strings()...) }
		env.Servers = func(ctx context.Context) map[string]error {
			return r.Host.Servers.Ask(ctx, a.Self.Address, r.Peers.Document().Running().Strings()...)
		}
	}
	pids := r.Config.Listens
	for _, p := range r.processes() {
		switch p.Name {
		case "consul":
			pids.Consul = p.PID
		case "nomad":
			pids.Nomad = p.PID
		case "router":
			pids.Router = p.PID
		}
	}
	env.Ports = inspect.NodePorts(a.Self, a.IsVoter(), pids)
	env.Consul = r.consulSeen
	if !r.Config.Programs { // for tests of the agent alone
		env.Ports = slices.DeleteFunc(env.Ports, func(p inspect.Port) bool { return p.Owner != "agent" })
	}
	if r.Controller != nil {
		env.DiskErr = r.Controller.Consensus.DiskErr
	}
	if d, err := r.Apps.Serving(); err == nil {
		env.Image = d.HasImages
	}
}

// clocks compares the other nodes' clocks with ours; half the round trip is
// taken for the way there.
func (r inspection) clocks(ctx context.Context) ([]inspect.Offset, error) {
	var out []inspect.Offset
	for _, s := range r.askAll(ctx) {
		if s.node.ID == r.Peers.Self.ID {
			continue
		}
		o := inspect.Offset{Node: s.node.Name, Err: s.err}
		if s.err == nil {
			o.Offset = s.Now.Sub(s.asked.Add(s.took / 2))
		}
		out = append(out, o)
	}
	return out, nil
}

func (r inspection) quorum(ctx context.Context) (inspect.Quorum, error) {
	t, err := r.anyTopology(ctx)
	if err != nil {
		return inspect.Quorum{}, err
	}
	var q inspect.Quorum
	answers := map[node.ID]bool{}
	for _, s := range r.askAll(ctx) {
		answers[s.node.ID] = s.err == nil
	}
	for _, n := range t.Nodes {
		if n.ID == t.Primary {
			q.Primary = n.Name
		}
		if slices.Contains(t.Voters, n.ID) {
			q.Voters = append(q.Voters, inspect.Voter{Name: n.Name, Alive: answers[n.ID]})
		}
	}
	if r.Controller.InGroup() {
		s := r.Controller.Consensus.Stats()
		q.Member, q.Leads = true, t.Primary == r.Peers.Self.ID
		q.Applied, q.Commit, q.LastContact = s.Applied, s.CommitIndex, s.LastContact
	}
	return q, nil
}

// appDifferences asks the Primary, who compares anyway.
func (r inspection) appDifferences(ctx context.Context) (inspect.Apps, error) {
	out, err := peers.Ask(ctx, r.Peers, platform.MethodApps, &rpc.Empty{})
	if err != nil {
		return inspect.Apps{}, err
	}
	return *out, nil
}

func (r inspection) gossipSeen(context.Context) ([]inspect.Seen, error) {
	var out []inspect.Seen
	for _, m := range r.Peers.Gossip.Members() {
		out = append(out, inspect.Seen{ID: m.ID, Name: m.Meta.Name, Address: m.Addr.Addr().String(), State: r.Peers.GossipState(m.ID)})
	}
	return out, nil
}

func (r inspection) consulSeen(ctx context.Context) ([]inspect.Seen, error) {
	members, err := consul.NewClient(children.ConsulHTTP, r.Peers.Assignment().ConsulToken).Members(ctx)
	if err != nil {
		return nil, err
	}
	var out []inspect.Seen
	for _, m := range members {
		out = append(out, inspect.Seen{ID: node.ID(m.ID), Name: m.Name, Address: m.Address, State: m.Status})
	}
	return out, nil
}

// siteCertificates are those of operators' domains, as this controller knows
// them; nil on other nodes.
func (r inspection) siteCertificates() []inspect.SiteCertificate {
	if r.Controller == nil {
		return nil
	}
	var out []inspect.SiteCertificate
	for _, s := range cluster.SiteCertificates(r.Controller.Consensus.State().Read()) {
		out = append(out, inspect.SiteCertificate{Name: s.Name, NotAfter: s.NotAfter})
	}
	return out
}
