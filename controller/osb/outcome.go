package osb

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// asked is what follows from the answer to the request itself.
func (r *run) asked(ctx context.Context, t task, a answer, fail *brokerError) (time.Duration, error) {
	if fail != nil {
		return 0, r.fail(ctx, t.op, fail)
	}
	deletion := t.op.Type == cf.OperationDelete
	switch {
	case a.status == http.StatusAccepted:
		var said struct {
			Operation string  `json:"operation"`
			Dashboard *string `json:"dashboard_url"`
		}
		if fail := a.read(t.broker, &said); fail != nil {
			return 0, r.fail(ctx, t.op, fail)
		}
		return a.after, r.progress(ctx, t.op, state.ServiceProgress{Token: &said.Operation, DashboardURL: said.Dashboard})
	case deletion && (a.status == http.StatusOK || a.status == http.StatusGone):
		return 0, r.end(ctx, t.op, state.ServiceEnd{})
	case !deletion && (a.status == http.StatusOK || a.status == http.StatusCreated && t.op.Type == cf.OperationCreate):
		return 0, r.succeeded(ctx, t, a)
	case a.status == http.StatusUnprocessableEntity && saysBusy(a):
		// An earlier Primary may have asked, and the broker be at it. For how
		// long is bounded as for one that says how far it is.
		if r.Now().Before(t.op.CreatedAt.Add(time.Hour)) {
			return a.after, nil
		}
	}
	return 0, r.fail(ctx, t.op, a.refused(t.broker))
}

func saysBusy(a answer) bool {
	var said struct {
		Error string `json:"error"`
	}
	return json.Unmarshal(a.body, &said) == nil && said.Error == "ConcurrencyError"
}

func (r *run) progress(ctx context.Context, op cf.ServiceOperation, p state.ServiceProgress) error {
	if p.Token == nil && p.Description == op.Description {
		return nil
	}
	p.GUID, p.ID, p.At = op.GUID, op.ID, r.Now()
	return state.ProgressServiceOperation.Do(ctx, r.store, p)
}

// succeeded keeps what a broker has given.
func (r *run) succeeded(ctx context.Context, t task, a answer) error {
	if t.op.Of == cf.OfInstance {
		var said struct {
			Dashboard *string `json:"dashboard_url"`
		}
		if fail := a.read(t.broker, &said); fail != nil {
			return r.fail(ctx, t.op, fail)
		}
		return r.end(ctx, t.op, state.ServiceEnd{DashboardURL: said.Dashboard})
	}
	if _, found := t.view.RouteBinding(t.op.GUID); found {
		return r.routeBound(ctx, t, a)
	}
	var said struct {
		Credentials json.RawMessage `json:"credentials"`
		Drain       string          `json:"syslog_drain_url"`
		Mounts      []any           `json:"volume_mounts"`
	}
	if fail := a.read(t.broker, &said); fail != nil {
		return r.fail(ctx, t.op, fail)
	}
	var credentials map[string]json.RawMessage
	switch {
	case len(said.Credentials) > 0 && json.Unmarshal(said.Credentials, &credentials) != nil:
		return r.fail(ctx, t.op, &brokerError{badAnswer(t.broker, "credentials is not an object"), true})
	case len(said.Credentials) > maxCredentials:
		return r.fail(ctx, t.op, &brokerError{badAnswer(t.broker, "the credentials are larger than 64 KiB"), true})
	case len(said.Mounts) > 0:
		return r.fail(ctx, t.op, &brokerError{cf.ErrUnprocessable.With("The service %s wants to mount a volume into the app, which apps here cannot have.", t.offering.Name), true})
	}
	if len(credentials) == 0 {
		said.Credentials = json.RawMessage("{}")
	}
	end := state.ServiceEnd{}
	var err error
	if end.Credentials, err = state.SealCredentials(r.Sealer, t.op.GUID, said.Credentials); err != nil {
		return err
	}
	urls, logins, err := state.SealLogins(r.Sealer, t.op.GUID, nil, said.Drain)
	if err != nil {
		return err
	}
	end.SyslogDrainURL, end.Logins = urls[0], logins
	return r.end(ctx, t.op, end)
}

// routeBound keeps where a route service wants the requests of a route. It may name no place.
func (r *run) routeBound(ctx context.Context, t task, a answer) error {
	var said struct {
		URL string `json:"route_service_url"`
	}
	if fail := a.read(t.broker, &said); fail != nil {
		return r.fail(ctx, t.op, fail)
	}
	if said.URL != "" && (!strings.HasPrefix(said.URL, "https://") || len(said.URL) > 2048) {
		return r.fail(ctx, t.op, &brokerError{badAnswer(t.broker, "route_service_url is not an https URL of at most 2048 bytes"), true})
	}
	urls, logins, err := state.SealLogins(r.Sealer, t.op.GUID, nil, said.URL)
	if err != nil {
		return err
	}
	return r.end(ctx, t.op, state.ServiceEnd{RouteServiceURL: urls[0], Logins: logins})
}

// maxCredentials is the bound of user-provided ones, too.
const maxCredentials = 64 << 10

// polled is what follows from the answer of a broker that works on it.
func (r *run) polled(ctx context.Context, t task, a answer, fail *brokerError) (time.Duration, error) {
	lost := r.Now().After(t.op.Deadline(t.plan))
	deletion := t.op.Type == cf.OperationDelete
	var said struct {
		State       string `json:"state"`
		Description string `json:"description"`
	}
	if fail == nil && a.status == http.StatusOK {
		fail = a.read(t.broker, &said)
	}
	said.Description = said.Description[:min(len(said.Description), 2000)]
	switch {
	case deletion && fail == nil && a.status == http.StatusGone:
		return 0, r.end(ctx, t.op, state.ServiceEnd{})
	case said.State == cf.OperationSucceeded && deletion:
		return 0, r.end(ctx, t.op, state.ServiceEnd{Description: said.Description})
	case said.State == cf.OperationSucceeded:
		return 0, r.fetched(ctx, t, said.Description)
	case said.State == cf.OperationFailed:
		if said.Description == "" {
			said.Description = "the service broker does not say why"
		}
		return 0, r.fail(ctx, t.op, &brokerError{refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerOperationFailed",
			"The service broker %s could not %s it: %s", t.broker.Name, t.op.Type, said.Description), true})
	case lost:
		return 0, r.fail(ctx, t.op, &brokerError{refusal(http.StatusGatewayTimeout, 10001, "CF-ServiceBrokerOperationTimeout",
			"The service broker %s did not come to an end within the time that the plan allows.", t.broker.Name), true})
	case said.State == cf.OperationInProgress:
		return a.after, r.progress(ctx, t.op, state.ServiceProgress{Description: said.Description})
	}
	return a.after, nil // an error now says nothing about the operation
}

// fetched ends a creation or update that a broker did in its own time. The
// credentials of a binding are asked for after it.
func (r *run) fetched(ctx context.Context, t task, description string) error {
	if t.op.Of == cf.OfInstance {
		return r.end(ctx, t.op, state.ServiceEnd{Description: description})
	}
	a, fail := r.Client.do(ctx, t.broker, call{method: http.MethodGet, path: t.path(), user: t.op.UserGUID, id: t.op.ID})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if fail == nil && a.status != http.StatusOK {
		fail = a.refused(t.broker)
	}
	if fail != nil {
		fail.unsure = true
		return r.fail(ctx, t.op, fail)
	}
	return r.succeeded(ctx, t, a)
}

// cleaned is what follows when a broker was asked to remove what may be left of
// a failed creation. It is asked until it says that there is nothing.
func (r *run) cleaned(ctx context.Context, t task, a answer, fail *brokerError) (time.Duration, error) {
	var said struct {
		Operation string `json:"operation"`
		State     string `json:"state"`
	}
	gone := fail == nil && (a.status == http.StatusOK || a.status == http.StatusGone)
	if fail == nil && a.status == http.StatusAccepted && a.read(t.broker, &said) == nil {
		// One poll: unless that ends it the request is repeated, which the specification allows.
		r.pause(ctx, t.op, a.after)
		t.op.Polling, t.op.Token = true, said.Operation
		last, fail, err := r.ask(ctx, t)
		if err != nil {
			return 0, err
		}
		gone = fail == nil && (last.status == http.StatusGone || last.read(t.broker, &said) == nil && said.State == cf.OperationSucceeded)
	}
	if gone {
		return 0, r.end(ctx, t.op, state.ServiceEnd{})
	}
	return a.after, nil
}
