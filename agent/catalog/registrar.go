package catalog

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/consul/api"
)

// interval is between two looks at what is registered, and the longest pause
// after a failure. firstPause is the one after a first failure; they grow, with jitter.
const (
	interval   = 5 * time.Second
	firstPause = 200 * time.Millisecond
)

// Registrar keeps the entries of one node.
type Registrar struct {
	client   *client
	check    checker
	token    func() string
	interval time.Duration
	log      *slog.Logger

	wake chan struct{} // holds one value after Set
	mu   sync.Mutex
	told bool // Set was called
	want map[string]Service
	// refused says what of the last Set cannot be registered.
	refused error

	// usedToken is what the entries were registered with, nil before that. The Consul
	// agent keeps it with them, so they are registered again when it changes.
	usedToken *string
}

// New returns a registrar for the local Consul agent, whose API answers at address.
// It starts nothing. token returns the secret of the node's Consul token; it is asked
// for each call, may block only briefly, and may change.
func New(address string, token func() string, log *slog.Logger) (*Registrar, error) {
	c, err := newClient(address, token)
	return &Registrar{client: c, check: newChecker(), token: token, interval: interval, log: log, wake: make(chan struct{}, 1)}, err
}

// Set says what should be registered; everything else of ours goes. Run does
// it soon. Services that cannot be registered are left out, and Run logs them. It may
// be called at any time.
func (r *Registrar) Set(list []Service) {
	want, refused := byID(list)
	r.mu.Lock()
	same := r.told && refused == nil && reflect.DeepEqual(want, r.want)
	r.told, r.want, r.refused = true, want, refused
	r.mu.Unlock()
	if same {
		return
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run keeps the local Consul agent in line until ctx ends, then returns nil
// and leaves the entries where they are: a restarted agent finds them again.
// Before the first Set it changes nothing. It may be called once.
func (r *Registrar) Run(ctx context.Context) error {
	defer r.client.close()
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval = min(firstPause, r.interval), r.interval
	failing := ""
	for {
		pause := r.interval
		ill, err := r.sync(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if failing != "" {
				r.log.Info("the services are in Consul's catalog again")
			}
			failing = ""
			if ill { // asked again sooner than Consul does
				pause = pauses.NextBackOff()
			} else {
				pauses.Reset()
			}
		default:
			if failing != err.Error() { // once, not every few seconds
				failing = err.Error()
				r.log.Warn("the services are not in Consul's catalog, trying again", "err", err)
			}
			pause = pauses.NextBackOff()
		}
		select {
		case <-r.wake:
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// sync makes one pass; ill tells that a role was critical.
func (r *Registrar) sync(ctx context.Context) (ill bool, err error) {
	r.mu.Lock()
	told, want, refused := r.told, r.want, r.refused
	r.mu.Unlock()
	if !told {
		return false, nil
	}
	ill, err = r.reconcile(ctx, want)
	return ill, errors.Join(refused, err)
}

// reconcile registers what is missing or different, tells Consul of roles that
// are well again and takes out what is not wanted. It goes on after a failure
// and returns all of them; ill tells that a role was critical.
func (r *Registrar) reconcile(ctx context.Context, want map[string]Service) (ill bool, err error) {
	have, err := r.client.list(ctx)
	if err != nil {
		return false, err
	}
	token := r.token()
	renew := r.usedToken == nil || token != *r.usedToken
	var errs []error
	for _, id := range sortedIDs(have) {
		if _, ok := want[id]; ok {
			continue
		}
		if err := r.client.deregister(ctx, id); err != nil {
			errs = append(errs, err)
		} else {
			r.log.Info("took a service out of Consul's catalog", "id", id)
		}
	}
	for _, id := range sortedIDs(want) {
		reg, old := want[id].registration(), have[id]
		same := old.status != "" && old.digest == reg.Meta[metaSpec] && !renew
		// A role does not fall ill because its tags change.
		reg.Check.Status = old.status
		if old.status == "" || old.status == api.HealthCritical {
			reg.Check.Status, err = r.check.status(ctx, reg.Check.HTTP)
			ill = ill || reg.Check.Status == api.HealthCritical
			r.log.Debug("asked a role", "id", id, "status", reg.Check.Status, "err", err)
		}
		if same && reg.Check.Status == old.status {
			continue
		}
		if old.status == api.HealthCritical && reg.Check.Status != old.status {
			// A check that is registered again keeps what it had found.
			if err := r.client.deregister(ctx, id); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		if err := r.client.register(ctx, reg); err != nil {
			errs = append(errs, err)
		} else {
			r.log.Info("registered a service in Consul's catalog", "id", id, "status", reg.Check.Status)
		}
	}
	if len(errs) == 0 {
		r.usedToken = &token
	}
	return ill, errors.Join(errs...)
}
