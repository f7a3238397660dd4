// Package broker offers the cluster's own data services: an Open Service Broker
// that the platform calls in its own process, and the [Keeper] of their servers.
//
// Every service instance lives on a server, a row of the replicated state
// (cf.DataServer). The Keeper brings nodes and Nomad in line with these rows. The
// broker only changes rows and talks to servers that answer, and each of its steps
// can be repeated: whichever Primary is asked again goes on where the last one ended.
package broker

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"code.cloudfoundry.org/brokerapi/v13"
	"code.cloudfoundry.org/brokerapi/v13/domain"

	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
)

// Node is a machine that runs servers.
type Node struct{ ID, Name, Address string }

// Nodes are the machines of the cluster.
type Nodes interface {
	// With lists those that have the role and do not have it stopped.
	With(role string) []Node
	// Find returns a node that belongs to the cluster.
	Find(id string) (Node, bool)
	// Has reports whether a node of the cluster has the role, also if it is stopped there.
	Has(id, role string) bool
	// Changed returns a channel that is closed when nodes, their roles or settings change.
	Changed() <-chan struct{}
	// PutServer and RemoveServer change the files of a server on its node.
	PutServer(ctx context.Context, node string, s dataservice.Server) error
	RemoveServer(ctx context.Context, node string, r dataservice.Removal) error
	// FreeMB asks a node for the free space on the disk of a role.
	FreeMB(ctx context.Context, node, role string) (int, error)
	// Download has a node read a backup.
	Download(ctx context.Context, node string, d dataservice.Download) (io.ReadCloser, error)
}

// Scheduler runs the servers' containers.
type Scheduler interface {
	// Run starts a server, or brings it in line.
	Run(ctx context.Context, s jobs.DataServer) error
	// End ends a server and reports whether its container is over.
	End(ctx context.Context, guid string) (bool, error)
	// Once runs a program for backups and reports whether it has ended, and with which
	// status. Asked again with the same s it tells of the same run.
	Once(ctx context.Context, s jobs.DataServer) (ended bool, status int, err error)
	// Container tells whether a server runs as it was last changed, and how often its program has ended since.
	Container(ctx context.Context, guid string) (runs bool, ends int, err error)
	// Why says why a server has no container, "" if it has one or it is not known.
	Why(ctx context.Context, guid string) string
}

// Config is what a broker is made from. All fields are needed.
type Config struct {
	// Engines are described anew at each call: operators change their plans.
	Engines   func() []Engine
	State     *state.Store
	Sealer    state.Sealer
	Nodes     Nodes
	Scheduler Scheduler
	Consul    Consul
	// Domain is that of the cluster.
	Domain string
	// Image is that of servers, "" if none is set.
	Image func() string
	// Certificate makes a key and a certificate, PEM, for a server at an address and with a
	// name, "" for none; Authorities, PEM, are those that sign them.
	Certificate func(ctx context.Context, address, name string) (certificate, key []byte, err error)
	Authorities func() string
	// BackupPolicy is what operators want of backups. BackupStore returns where those of a
	// service instance go, in restic's words and with the variables that it needs; "" is
	// the disk of the instance's node.
	BackupPolicy func() BackupPolicy
	BackupStore  func(instance string) (repository string, env []string, err error)
	NewID        func() string
	Now          func() time.Time
	Logger       *slog.Logger
}

// Engine is an engine with what is offered of it.
type Engine struct {
	engine.Engine
	Offering engine.Offering
}

// Broker implements domain.ServiceBroker. It is safe for concurrent use.
type Broker struct {
	Config
	troubles sync.Map // what is the matter with servers, by GUID
}

// New returns a broker.
func New(c Config) *Broker { return &Broker{Config: c} }

// Services implements domain.ServiceBroker: what some node has the role for.
func (b *Broker) Services(context.Context) ([]domain.Service, error) {
	out := []domain.Service{}
	for _, e := range b.Engines() {
		o := e.Offering
		s := domain.Service{
			ID: o.ID, Name: o.Name, Description: o.Description, Tags: o.Tags, Bindable: true, InstancesRetrievable: o.Copies, PlanUpdatable: len(o.Plans) > 1,
			Metadata: &domain.ServiceMetadata{Shareable: new(true)},
		}
		for _, p := range o.Plans {
			if b.offers(e, p) {
				s.Plans = append(s.Plans, catalogPlan(p))
			}
		}
		if len(s.Plans) > 0 {
			out = append(out, s)
		}
	}
	return out, nil
}

// startsWithin bounds how long a new server may take until it answers.
const startsWithin = 10 * time.Minute

// engine finds an engine by the id of its offering.
func (b *Broker) engine(id string) (Engine, bool) {
	for _, e := range b.Engines() {
		if e.Offering.ID == id {
			return e, true
		}
	}
	return Engine{}, false
}

// engineOf finds an engine by the name of its offering.
func (b *Broker) engineOf(name string) (Engine, bool) {
	for _, e := range b.Engines() {
		if e.Offering.Name == name {
			return e, true
		}
	}
	return Engine{}, false
}

// plan finds a plan of an offering by its id. One that the settings do not have any
// more has neither a name nor limits.
func (e Engine) plan(id string) engine.Plan {
	for _, p := range slices.Concat(e.Offering.Plans, e.Offering.Withdrawn) {
		if p.ID == id {
			return p
		}
	}
	return engine.Plan{ID: id}
}

// Transport answers requests of the Open Service Broker API without a network.
func (b *Broker) Transport() Transport {
	// The platform tells developers what went wrong.
	return Transport{brokerapi.NewWithOptions(b, slog.New(slog.DiscardHandler))}
}
