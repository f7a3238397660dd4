// Package engine is what the data services have in common: the [Engine] that
// each of them implements, and the types that it speaks.
//
// A server runs in a container of the services image (scripts/services), started
// with the environment of a [Process]. An Engine talks to it as its
// administrator, over TLS, with the engine's ordinary driver.
package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
)

// Engine manages the instances of one kind of data service. All methods but
// Describe talk to a server; they are safe for concurrent use, need a context
// with a deadline, and can be repeated: after an error, or a crash of the caller,
// call them again with the same arguments.
//
// An error that is a [Refusal] is final and for the developer to read. Any other
// may be gone at the next try.
type Engine interface {
	// Describe says what is offered and how its servers are started.
	Describe() Offering
	// Check reports whether the server accepts the administrator and answers him. One
	// that may not write returns [ErrFollows].
	Check(ctx context.Context, s Server) error
	// Provision makes an instance with the limits of its plan. For one that exists it
	// changes the limits; it refuses a plan that the data do not fit into.
	Provision(ctx context.Context, s Server, i Instance) error
	// Deprovision deletes an instance, its data and whatever is still bound to it.
	Deprovision(ctx context.Context, s Server, i Instance) error
	// Bind makes a user who may do anything in the instance, and nothing outside of it.
	// The user of a binding that exists gets the password of b.
	Bind(ctx context.Context, s Server, i Instance, b Binding) (Credentials, error)
	// Unbind deletes that user and ends its connections. What it has made stays.
	Unbind(ctx context.Context, s Server, i Instance, b Binding) error
	// Enforce measures an instance. Where the engine itself has no limit of size, one
	// that is over that of its plan loses the right to write until it is smaller: call
	// this once a minute.
	Enforce(ctx context.Context, s Server, i Instance) (Usage, error)
}

// Clearer is an Engine whose instances must be emptied before a copy is restored.
type Clearer interface {
	Clear(ctx context.Context, s Server) error
}

// Offering describes a data service. IDs are those of the Open Service Broker API
// and never change.
type Offering struct {
	ID, Name, Description string
	Tags                  []string
	// Role is that of the nodes on which its servers run.
	Role string
	// Shared says that one server holds many instances; Server are then its limits.
	// Otherwise each instance has a server of its own, with the limits of its plan.
	Shared bool
	Server Limits
	// UID is the user and group of the server's process, who must own its data.
	UID int
	// Admin says that the server needs a second port, which no app may reach.
	Admin bool
	// PeerPorts is how many more ports the servers of a group need among themselves.
	PeerPorts int
	// Equal says that each server of a group may be written to. Otherwise one of them leads, and tells so at the second
	// port: GET https://ADDRESS/primary is answered with status 200.
	Equal bool
	// Backend names the offering of which each server needs an instance for itself,
	// with a binding, before it starts; "" for none. See Process.Backend.
	Backend string
	// Script is set for servers that run in an Image of the operator's, which has none of our programs: a
	// shell script that starts one. Nothing is offered while Image is empty.
	Image, Script string
	// Files says that there is no server: an instance is a directory on its node.
	Files bool
	// Port says that there is no server: an instance is a port of the routers.
	Port bool
	// Copies says that instances can be backed up and restored, see [Copy].
	Copies bool
	// Definitions says that copies hold no data, only what apps have declared. The administrator
	// makes and restores them at the second port.
	Definitions bool
	Plans       []Plan
	// Withdrawn are plans that only instances have which were created before.
	Withdrawn []Plan
}

// Plan is what can be chosen of an offering.
type Plan struct {
	ID, Name, Description string
	// Replicas is how many servers on different nodes have the data; 0 for one. They
	// are started with Process.Group.
	Replicas int
	// Units is its price for a month, in whatever operators count. Quotas can forbid plans that have one.
	Units int
	// Unencrypted is for clients that have no TLS.
	Unencrypted bool
	Limits
}

// Limits bound a server or an instance; 0 where there is no such limit.
type Limits struct {
	MemoryMB    int // of the container, all included
	SizeMB      int // of the data
	Connections int // at the same time
}

// Server is how a running server is reached.
type Server struct {
	// Host is the address or name that apps use, too: it stands in credentials.
	Host string
	// Name stands in credentials instead of Host: where apps find the server that leads a group.
	Name string
	Port int
	// AdminPort is the second port of an offering with Admin.
	AdminPort     int
	AdminPassword string
	// TLS verifies the server. It is used as it is, but for ServerName: Host by default.
	TLS *tls.Config
	// Unencrypted says that Port has no TLS, by the plan.
	Unencrypted bool
}

// Config returns the settings of a TLS connection to the server.
func (s Server) Config() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if s.TLS != nil {
		c = s.TLS.Clone()
	}
	if c.ServerName == "" {
		c.ServerName = s.Host
	}
	return c
}

// Leads asks a server of a group at its second port whether it leads: [ErrFollows] if not.
func (s Server) Leads(ctx context.Context) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(s.Host, strconv.Itoa(s.AdminPort))+"/primary", http.NoBody)
	if err != nil {
		return err
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: s.Config(), DisableKeepAlives: true}}
	answer, err := client.Do(r)
	if err != nil {
		return err
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return ErrFollows
	}
	return nil
}

// Instance is what cf create-service makes. ID is its GUID.
type Instance struct {
	ID   string
	Plan Plan
}

// Name is what the instance is called in its server: 33 letters and digits.
func (i Instance) Name() string { return "i" + strings.ReplaceAll(i.ID, "-", "") }

// Binding is the access of one app, or a service key. ID is its GUID. The caller
// makes the password: letters and digits only, 16 or more.
type Binding struct{ ID, Password string }

// User is the name that the binding logs in with.
func (b Binding) User() string { return "b" + strings.ReplaceAll(b.ID, "-", "") }

// Usage is the size of an instance. Full says that it may not grow until data are
// deleted or it has a larger plan. Copies is how many servers of a group have all data now.
type Usage struct {
	Bytes  int64
	Full   bool
	Copies int
}

// ErrFollows says that a server answers and has the data, and that another one of its group leads.
var ErrFollows = errors.New("the server follows another")

// Refusal is an error that trying again will not change. It says what to do.
type Refusal string //nolint:errname // what its reader is told

func (r Refusal) Error() string { return string(r) }

// Refuse returns a [Refusal].
func Refuse(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// TooSmall refuses a plan that used bytes do not fit into; nil if they do.
func (p Plan) TooSmall(used int64) error {
	if p.SizeMB == 0 || used <= int64(p.SizeMB)<<20 {
		return nil
	}
	return Refuse("the service holds %d MB and plan %s allows %d MB: delete data first, or choose a larger plan",
		(used+1<<20-1)>>20, p.Name, p.SizeMB)
}
