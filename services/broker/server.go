package broker

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
)

// secrets are what only a server and the controllers know.
type secrets struct {
	Seed        []byte `json:"seed"`
	Certificate []byte `json:"certificate"`
	Key         []byte `json:"key"`
}

// password is that of whoever is named: the same at each call.
func (s secrets) password(of string) string {
	mac := hmac.New(sha256.New, s.Seed)
	_, _ = io.WriteString(mac, of) // never fails
	return hex.EncodeToString(mac.Sum(nil)[:20])
}

const administrator = "administrator"

func (b *Broker) open(row cf.DataServer) (s secrets, err error) {
	plain, err := state.OpenCredentials(b.Sealer, row.GUID, row.Secrets)
	if err == nil {
		err = json.Unmarshal(plain, &s)
	}
	return s, err
}

// place finds or makes the server of a service instance, on none of the full nodes.
func (b *Broker) place(ctx context.Context, instance string, e Engine, plan string, full ...string) (cf.DataServer, error) {
	if s, found := b.State.Local().DataServerOf(instance); found {
		return s, nil
	}
	if b.Image() == "" && !e.Offering.Files {
		return cf.DataServer{}, engine.Refuse("no image for data services is set: an operator installs the package stackato-services, or names one with: kato config set services/image")
	}
	if p := e.plan(plan); p.Replicas > 0 {
		return b.placeGroup(ctx, instance, e, p)
	}
	nodes := b.Nodes.With(e.Offering.Role)
	if len(nodes) == 0 {
		return cf.DataServer{}, engine.Refuse("no node runs the role %s: an operator gives it to one with: kato role add %s", e.Offering.Role, e.Offering.Role)
	}
	if rest := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return slices.Contains(full, n.ID) }); len(rest) > 0 {
		nodes = rest
	}
	nodes, err := withRoom(ctx, b.Nodes, b.emptiest(nodes), e.Offering.Role, e.plan(plan))
	if err != nil {
		return cf.DataServer{}, err
	}
	row, err := b.newServer(ctx, instance, e, plan, nodes[0], newSeed(), "")
	if err != nil {
		return row, err
	}
	return state.PlaceDataServer.Do(ctx, b.State, row)
}

func newSeed() []byte {
	seed := make([]byte, 32)
	_, _ = rand.Read(seed) // never fails
	return seed
}

// newServer makes the row of a server.
func (b *Broker) newServer(ctx context.Context, instance string, e Engine, plan string, n Node, seed []byte, group string) (cf.DataServer, error) {
	row := cf.DataServer{
		Resource: cf.Resource{GUID: b.NewID(), CreatedAt: b.Now(), UpdatedAt: b.Now()}, Group: group,
		Service: e.Offering.Name, Role: e.Offering.Role, Node: n.ID, Shared: e.Offering.Shared, Instances: []string{instance},
	}
	// Not the first free one: Docker may not have let go of one that was just in use.
	row.Port = dataservice.FirstPort + mathrand.N(dataservice.LastPort-dataservice.FirstPort)
	if e.Offering.Admin || group != "" {
		row.AdminPort = 1
	}
	if group != "" {
		row.PeerPorts = slices.Repeat([]int{1}, e.Offering.PeerPorts)
	}
	if !row.Shared {
		row.PlanID = plan
	}
	return b.certified(ctx, row, secrets{Seed: seed}, n)
}

// certified gives a server a new certificate for its address.
func (b *Broker) certified(ctx context.Context, row cf.DataServer, s secrets, n Node) (_ cf.DataServer, err error) {
	if s.Certificate, s.Key, err = b.Certificate(ctx, n.Address, nameOf(row)); err != nil {
		return row, err
	}
	if err := b.good(s.Certificate, n.Address); err != nil { // it would be replaced again at the next look
		return row, fmt.Errorf("the new certificate is no good: %w", err)
	}
	plain, err := json.Marshal(s)
	if err != nil {
		return row, err
	}
	row.Secrets, err = state.SealCredentials(b.Sealer, row.GUID, plain)
	return row, err
}

// emptiest sorts nodes: the one with the fewest service instances comes first.
func (b *Broker) emptiest(nodes []Node) []Node {
	v := b.State.Local()
	instances := func(n Node) (sum int) {
		for _, s := range v.DataServersOn(n.ID) {
			sum += len(s.Instances)
		}
		return sum
	}
	return slices.SortedFunc(slices.Values(nodes), func(x, y Node) int {
		return cmp.Or(cmp.Compare(instances(x), instances(y)), cmp.Compare(x.ID, y.ID))
	})
}

// limits are those of a server's container.
func (e Engine) limits(row cf.DataServer) engine.Limits {
	if row.Shared {
		return e.Offering.Server
	}
	return e.plan(row.PlanID).Limits
}

// process is what a server is started with.
func (b *Broker) process(e Engine, row cf.DataServer) (engine.Process, error) {
	s, err := b.open(row)
	return engine.Process{
		Data: dataservice.DataMount, Port: row.Port, AdminPort: row.AdminPort, AdminPassword: s.password(administrator),
		Cert: string(s.Certificate), Key: string(s.Key), CA: b.Authorities(), Limits: e.limits(row),
		Group: b.member(row, s), Script: e.Offering.Script, Unencrypted: e.plan(row.PlanID).Unencrypted,
	}, err
}

// address is how a running server is reached.
func (b *Broker) address(row cf.DataServer) (engine.Server, secrets, error) {
	n, found := b.Nodes.Find(row.Node)
	if !found {
		return engine.Server{}, secrets{}, fmt.Errorf("the node that held the data of this %s is not in the cluster any more", row.Service)
	}
	s, err := b.open(row)
	e, _ := b.engineOf(row.Service)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(b.Authorities()))
	return engine.Server{
		Host: n.Address, Name: nameOf(row), Port: row.Port, AdminPort: row.AdminPort, AdminPassword: s.password(administrator),
		TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, Unencrypted: e.plan(row.PlanID).Unencrypted,
	}, s, err
}

// errStarting says that a server does not answer yet.
var errStarting = errors.New("the server is starting")

// noContainer is a refusal because a server cannot run where it was placed.
type noContainer struct{ why engine.Refusal } //nolint:errname // says what is the matter

func (n *noContainer) Error() string { return n.why.Error() }
func (n *noContainer) Unwrap() error { return n.why }

// Pauses while a server is waited for.
const (
	checkWithin = 5 * time.Second
	checkPause  = 200 * time.Millisecond
	askAfter    = 2 * time.Second // why it has no container
)

// await returns how to reach a server as soon as it answers. After within it gives
// up with errStarting, which holds what the server said last.
func (b *Broker) await(ctx context.Context, e Engine, row cf.DataServer, within time.Duration) (engine.Server, secrets, error) {
	server, s, err := b.address(row)
	if row.Group != "" {
		err = nil // others of the group may be there
	}
	if err == nil && e.Offering.Files {
		err = b.keepFiles(ctx, e, row)
	}
	if err != nil || e.Offering.Files {
		return server, s, err
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	ask, why := time.Now().Add(askAfter), ""
	for {
		try, end := context.WithTimeout(ctx, checkWithin)
		if server, s, err = b.leader(try, e, row); err == nil {
			err = e.Check(try, server)
		}
		end()
		if err == nil {
			break
		}
		if !row.HasData && time.Now().After(ask) { // one that has run waits for better times
			was := why
			if why = b.Scheduler.Why(ctx, row.GUID); why != "" && why == was { // it does not pass by itself
				return server, s, &noContainer{engine.Refusal(why)}
			}
			ask = time.Now().Add(askAfter)
		}
		select {
		case <-ctx.Done():
			return server, s, fmt.Errorf("%w: %w. %s", errStarting, err, why)
		case <-time.After(checkPause):
		}
	}
	if !row.HasData {
		_, err = state.ChangeDataServer.Do(ctx, b.State, state.DataServerChange{GUID: row.GUID, HasData: true, At: b.Now()})
	}
	return server, s, err
}
