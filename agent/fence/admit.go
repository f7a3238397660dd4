package fence

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/stackato/stackato/wire/dataservice"
)

// servers matches connections to servers of data services.
var servers = fmt.Sprintf("-p tcp -m tcp --dport %d:%d", dataservice.FirstPort, dataservice.LastPort)

// Admission lets a container connect to a server of a data service.
type Admission struct {
	Container netip.Addr
	Server    netip.AddrPort
}

// Admit makes these the only connections of apps to servers of data services. They
// stand in a chain of their own: the others are written less often.
func (g *Guard) Admit(ctx context.Context, all []Admission) error {
	return g.admit(ctx, g.admits()[0], all)
}

// AdmitServers is Admit for the containers of servers, some of which use others.
func (g *Guard) AdmitServers(ctx context.Context, all []Admission) error {
	return g.admit(ctx, g.admits()[1], all)
}

func (g *Guard) admit(ctx context.Context, chain string, all []Admission) error {
	rules := []string{}
	for _, a := range all {
		// Without its userland proxy Docker has replaced the address of a server on this node by that of its container.
		to := fmt.Sprintf(" -m conntrack --ctorigdst %s", a.Server.Addr())
		if a.Server.Addr().IsUnspecified() { // dataservice.AnyNode
			to = ""
		}
		rules = append(rules, fmt.Sprintf("-s %s/32 -p tcp -m tcp --dport %d%s -j ACCEPT", a.Container, a.Server.Port(), to))
	}
	g.admitting.Lock()
	defer g.admitting.Unlock()
	if g.admitted == nil {
		g.admitted = map[string][]string{}
	}
	g.admitted[chain] = rules
	return writeChain(ctx, chain, rules)
}

func writeChain(ctx context.Context, chain string, rules []string) error {
	_, err := run(ctx, fmt.Sprintf("*filter\n:%s - [0:0]\n%sCOMMIT\n", chain, appended(chain, rules)), "iptables-restore", "-w", "5", "--noflush")
	return err
}

// keepAdmitted puts back what others have taken away. What an earlier agent has
// admitted stays until this one knows better.
func (g *Guard) keepAdmitted(ctx context.Context, chain string) error {
	g.admitting.Lock()
	defer g.admitting.Unlock()
	rules, known := g.admitted[chain]
	if !known {
		if _, err := run(ctx, "", "iptables", "-w", "5", "-S", chain); err == nil {
			return nil
		}
	} else if holds(ctx, chain, rules) {
		return nil
	}
	return writeChain(ctx, chain, rules)
}

// admissions open the firewall for running containers that have to reach data
// services, and shut it behind them.
type admissions struct {
	apply func(ctx context.Context, all []Admission) error // nil: none is opened
	// reach is what a container's specification lets it reach; known is false if
	// there is none on disk.
	reach func(Container) (servers []string, known bool)
	spawn func(within time.Duration, do func(context.Context))
	log   *slog.Logger

	mu  sync.Mutex // held while they are applied: the newest are applied last
	all map[string][]Admission
}

// admitted returns what a container may reach by its specification. What is no
// address of a server opens nothing.
func admitted(c Container, reach []string) []Admission {
	ip, err := netip.ParseAddr(c.IP)
	if err != nil {
		return nil
	}
	var out []Admission
	for _, r := range reach {
		if to, err := netip.ParseAddrPort(r); err == nil && to.Addr().Is4() && to.Port() >= dataservice.FirstPort && to.Port() <= dataservice.LastPort {
			out = append(out, Admission{ip, to})
		}
	}
	return out
}

// admit returns when a container can connect to its servers.
func (a *admissions) admit(ctx context.Context, c Container, reach []string) error {
	list := admitted(c, reach)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.apply == nil || slices.Equal(list, a.all[c.ID]) {
		return nil
	}
	if a.all == nil {
		a.all = map[string][]Admission{}
	}
	a.all[c.ID] = list
	err := a.applyAll(ctx)
	if err != nil {
		delete(a.all, c.ID) // to be tried again
	}
	return err
}

func (a *admissions) applyAll(ctx context.Context) error {
	var all []Admission
	for _, list := range a.all {
		all = append(all, list...)
	}
	if err := a.apply(ctx, all); err != nil {
		return fmt.Errorf("open the firewall to data services: %w", err)
	}
	return nil
}

// dismiss forgets a container that has ended: another one may get its address.
func (a *admissions) dismiss(id string) {
	a.mu.Lock()
	_, known := a.all[id]
	a.mu.Unlock()
	if !known {
		return
	}
	a.spawn(15*time.Second, func(ctx context.Context) {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.all, id)
		if err := a.applyAll(ctx); err != nil && ctx.Err() == nil {
			a.log.Error("shut the firewall behind a container", "err", err)
		}
	})
}

// takeOver takes over what runs: specifications that are on disk, all at once, so
// that no container loses its servers when the agent starts. before are the containers
// that were admitted when the list was asked for: one that was admitted since runs,
// though it is not in the list.
func (a *admissions) takeOver(ctx context.Context, list []Container, before map[string]bool) {
	if a.apply == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	all := map[string][]Admission{}
	for id, now := range a.all {
		if !before[id] {
			all[id] = now
		}
	}
	for _, c := range list {
		if !c.running {
			continue
		}
		if servers, known := a.reach(c); len(servers) > 0 {
			all[c.ID] = admitted(c, servers)
		} else if now := a.all[c.ID]; !known && now != nil {
			all[c.ID] = now
		}
	}
	a.all = all
	if err := a.applyAll(ctx); err != nil && ctx.Err() == nil {
		a.log.Error("open the firewall to data services", "err", err)
	}
}

// open returns the ids of the containers that are admitted.
func (a *admissions) open() map[string]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := map[string]bool{}
	for id := range a.all {
		out[id] = true
	}
	return out
}
