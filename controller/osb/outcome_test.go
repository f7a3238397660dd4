package osb

import (
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

type reply struct {
	status int
	body   string
}

// script has the broker give these replies in turn, by method or to "poll", and its own afterwards.
// It returns how many were not asked for.
func (m *market) script(replies map[string][]reply) (left func() int) {
	queues := map[string]chan reply{}
	for key, list := range replies {
		queues[key] = make(chan reply, len(list))
		for _, r := range list {
			queues[key] <- r
		}
	}
	m.broker.Misbehave(func(w http.ResponseWriter, r *http.Request) bool {
		key := r.Method
		if path.Base(r.URL.Path) == "last_operation" {
			key = "poll"
		}
		select {
		case next := <-queues[key]:
			w.WriteHeader(next.status)
			_, _ = w.Write([]byte(next.body))
			return true
		default:
			return false
		}
	})
	return func() (n int) {
		for _, q := range queues {
			n += len(q)
		}
		return n
	}
}

// TestOutcomes: what the answers of the specification mean for creations, updates, bindings and deletions. A case passes only if all
// its replies were asked for, so one to DELETE says that an orphan must be removed.
func TestOutcomes(t *testing.T) {
	t.Parallel()
	type replies = map[string][]reply
	accepted, removed := []reply{{202, `{"operation": "x"}`}}, []reply{{200, `{}`}}
	failed, succeeded := reply{200, `{"state": "failed", "description": "no disk"}`}, reply{200, `{"state": "succeeded"}`}
	for name, tt := range map[string]struct {
		do      string
		replies replies
		want    string // in the job's error; "" for none
	}{
		"creation fails later":       {"create", replies{"PUT": accepted, "poll": {failed}, "DELETE": removed}, "could not create it: no disk"},
		"polls fail for some time":   {"create", replies{"PUT": accepted, "poll": {{500, ``}, {410, `{}`}, {200, `<html>`}, {200, `{"state": "odd"}`}, succeeded}}, ""},
		"malformed 202":              {"create", replies{"PUT": {{202, `<html>`}}, "DELETE": removed}, "not the JSON object"},
		"wrong password":             {"create", replies{"PUT": {{401, ``}}}, "Authentication with the service broker db failed"},
		"another version of the API": {"create", replies{"PUT": {{412, `{"description": "needs 3.0"}`}}}, "needs 3.0"},
		"orphan is removed later": {"create", replies{
			"PUT": {{500, ``}}, "DELETE": {accepted[0], accepted[0], accepted[0]}, "poll": {{200, `{"state": "in progress"}`}, failed, succeeded},
		}, "status 500"},
		"old catalog":                {"update", replies{"PATCH": {{422, `{"error": "MaintenanceInfoConflict"}`}}}, "MaintenanceInfoConflict"},
		"update fails later":         {"update", replies{"PATCH": accepted, "poll": {failed}}, "could not update it: no disk"},
		"binding needs an app":       {"bind", replies{"PUT": {{422, `{"error": "RequiresApp"}`}}}, "RequiresApp"},
		"binding fails":              {"bind", replies{"PUT": {{500, ``}}, "DELETE": removed}, "status 500"},
		"binding comes later":        {"bind", replies{"PUT": accepted, "poll": {succeeded}, "GET": {{200, `{"credentials": {"a": 1}}`}}}, ""},
		"binding cannot be fetched":  {"bind", replies{"PUT": accepted, "poll": {succeeded}, "GET": {{404, `{}`}}, "DELETE": removed}, "status 404"},
		"credentials are no object":  {"bind", replies{"PUT": {{201, `{"credentials": 1}`}}, "DELETE": removed}, "credentials is not an object"},
		"binding wants a volume":     {"bind", replies{"PUT": {{201, `{"volume_mounts": [{}]}`}}, "DELETE": removed}, "wants to mount a volume"},
		"deleted before":             {"delete", replies{"DELETE": {{410, `{}`}}}, ""},
		"deleted later":              {"delete", replies{"DELETE": accepted, "poll": {{410, `{}`}}}, ""},
		"deletion fails later":       {"delete", replies{"DELETE": accepted, "poll": {failed}}, "could not delete it: no disk"},
		"deletion while broker busy": {"delete", replies{"DELETE": {{422, `{"error": "ConcurrencyError"}`}, removed[0]}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMarket(t)
			plan := m.register()
			m.do(cf.OfInstance, cf.OperationCreate, "data", state.ServiceStart{Instance: m.instance("data", plan)})
			left := m.script(tt.replies)
			var j cf.Job
			switch tt.do {
			case "create":
				j = m.do(cf.OfInstance, tt.do, "new", state.ServiceStart{Instance: m.instance("new", plan)})
			case "bind":
				key := cf.ServiceBinding{Resource: m.resource("key"), Type: cf.BindingKey, Name: "key", ServiceInstanceGUID: "data"}
				j = m.do(cf.OfBinding, cf.OperationCreate, "key", state.ServiceStart{Binding: &key})
			default:
				j = m.do(cf.OfInstance, tt.do, "data", state.ServiceStart{})
			}
			if (len(j.Errors) == 0) != (tt.want == "") || tt.want != "" && !strings.Contains(j.Errors[0].Detail, tt.want) {
				t.Errorf("the job is %s with %v, want %q", j.State, j.Errors, tt.want)
			}
			m.await(func(v *state.View) bool { return len(v.OpenServiceOperations()) == 0 })
			if n := left(); n > 0 {
				t.Errorf("%d replies were not asked for: %q", n, m.broker.Calls())
			}
			_, known := m.store.Local().ServiceInstance("data")
			if _, kept := m.broker.Instances()["data"]; !kept || known == (tt.do == "delete" && tt.want == "") {
				t.Errorf("the instance: known %t, kept by the broker %t", known, kept)
			}
		})
	}
}

// TestBrokerNeverEnds: polling ends at the plan's maximum_polling_duration, and the orphan is removed.
func TestBrokerNeverEnds(t *testing.T) {
	t.Parallel()
	m := newMarket(t)
	m.broker.Misbehave(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/v2/catalog" {
			_, _ = w.Write([]byte(`{"services": [{"id": "a", "name": "a", "description": "a",
				"plans": [{"id": "p", "name": "small", "description": "p", "maximum_polling_duration": 1}]}]}`))
		}
		return r.URL.Path == "/v2/catalog"
	})
	plan := m.register()
	left := m.script(map[string][]reply{"PUT": {{202, `{}`}}, "DELETE": {{200, `{}`}}})
	m.broker.Slow(true)
	j := m.do(cf.OfInstance, cf.OperationCreate, "data", state.ServiceStart{Instance: m.instance("data", plan)})
	m.await(func(v *state.View) bool { return len(v.OpenServiceOperations()) == 0 })
	if j.State != cf.JobFailed || !strings.Contains(j.Errors[0].Detail, "within the time that the plan allows") || left() > 0 {
		t.Errorf("the job is %s with %v; %d replies are left", j.State, j.Errors, left())
	}
}

func TestCertificateOfBroker(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	_, fail := NewClient(nil, nil).do(t.Context(), Broker{Name: "db", URL: server.URL}, call{method: http.MethodPut, path: "/v2/service_instances/1"})
	if fail == nil || fail.unsure || !strings.Contains(fail.Error(), "The certificate of the service broker db") || !strings.Contains(fail.Error(), "unknown authority") {
		t.Errorf("%+v", fail)
	}
}
