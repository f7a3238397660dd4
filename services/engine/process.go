package engine

import (
	"strconv"
	"strings"
)

// Process is the environment of a server's container. The container runs [Offering.Command]
// with a read-only root, no capabilities, the offering's UID, and a tmpfs on /tmp.
// SIGTERM ends it in under 20 seconds.
type Process struct {
	// Data is the directory of its data, a volume that belongs to the offering's UID:
	// empty at the first start.
	Data string
	Port int
	// AdminPort is the second port of an offering with Admin.
	AdminPort int
	// AdminPassword and the certificate may change from one start to the next.
	AdminPassword string
	// Cert, Key and CA are PEM texts. Cert has all names and addresses by which apps and
	// controllers call the server.
	Cert, Key, CA string
	Limits        Limits
	Unencrypted   bool // see Plan
	// Backend is the URI of the binding that an offering with Backend needs.
	Backend string
	// Script is that of the offering.
	Script string
	// Group is set for one of several servers that have the same data.
	Group *Group
}

// Group is what a server needs to find the others, which have the same AdminPassword
// and ports. They can agree through Consul, whose socket is in the directory /consul.
type Group struct {
	ID      string // of the group
	Member  string // what this server is called in it
	Address string // where the others reach it
	Token   string // for Consul
	Ports   []int  // as many as Offering.PeerPorts
	// HasData says that the group has data: a server that finds none gets them from the others, and never begins with new ones.
	HasData bool
	// Peers are the addresses of all, its own among them, in the same order for each.
	Peers []string
}

// Variables for whose new values no server is restarted: they count at the next start.
const (
	peers   = "SERVICE_PEERS="
	hasData = "SERVICE_HAS_DATA="
)

// Restarts reports whether a server has to be restarted for a new value of a variable of [Process.Env].
func Restarts(variable string) bool {
	return !strings.HasPrefix(variable, peers) && !strings.HasPrefix(variable, hasData)
}

// Command is the line of shell that starts a server in the foreground.
func (o Offering) Command() string {
	if o.Script != "" {
		return `/bin/sh -c "$SERVICE_SCRIPT"`
	}
	return "/usr/lib/stackato/services/" + o.Name + "/run"
}

// Env returns the environment as NAME=value, always in the same order. It holds secrets.
func (p Process) Env() []string {
	env := []string{
		"SERVICE_DATA=" + p.Data, "SERVICE_PORT=" + strconv.Itoa(p.Port), "SERVICE_ADMIN_PASSWORD=" + p.AdminPassword,
		"SERVICE_TLS_CERT=" + p.Cert, "SERVICE_TLS_KEY=" + p.Key, "SERVICE_CA=" + p.CA,
	}
	add := func(name string, n int) {
		if n > 0 {
			env = append(env, name+"="+strconv.Itoa(n))
		}
	}
	add("SERVICE_ADMIN_PORT", p.AdminPort)
	add("SERVICE_MEMORY_MB", p.Limits.MemoryMB)
	add("SERVICE_SIZE_MB", p.Limits.SizeMB)
	add("SERVICE_CONNECTIONS", p.Limits.Connections)
	if p.Unencrypted {
		env = append(env, "SERVICE_UNENCRYPTED=yes")
	}
	if p.Backend != "" {
		env = append(env, "SERVICE_BACKEND="+p.Backend)
	}
	if p.Script != "" {
		env = append(env, "SERVICE_SCRIPT="+p.Script)
	}
	if g := p.Group; g != nil {
		env = append(env, "SERVICE_GROUP="+g.ID, "SERVICE_MEMBER="+g.Member, "SERVICE_ADDRESS="+g.Address, "SERVICE_CONSUL_TOKEN="+g.Token,
			peers+strings.Join(g.Peers, " "))
		if g.HasData {
			env = append(env, hasData+"yes")
		}
		for i, port := range g.Ports {
			add("SERVICE_PEER_PORT_"+strconv.Itoa(i+1), port)
		}
	}
	return env
}
