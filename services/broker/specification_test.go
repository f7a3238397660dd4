package broker

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/services"
	"github.com/stackato/stackato/services/engine"
)

// TestSpecification sends the cases of the Open Service Broker API 2.17 for each of our offerings. Their servers
// are played; package enginetest shows that the real ones can repeat each step.
func TestSpecification(t *testing.T) {
	all := services.Engines("mongo:8")
	for i, e := range all {
		o, other := e.Describe(), all[(i+1)%len(all)].Describe()
		instantly(t, o.Name, func(t *testing.T) {
			c := newCloud(t)
			var engines []engine.Engine
			for _, e := range all {
				engines = append(engines, played{c, e.Describe()})
			}
			b := c.broker(engines...)
			c.leadWith(b)
			c.done(c.create("a", o.Plans[0].ID))
			c.done(c.key("a"))
			for _, tt := range specificationCases(o, other) {
				method, path, _ := strings.Cut(tt.request, " ")
				r := httptest.NewRequest(method, "/v2/"+path, strings.NewReader(tt.body))
				if tt.status != 412 {
					r.Header.Set("X-Broker-API-Version", "2.17")
				}
				w := httptest.NewRecorder()
				b.Transport().Handler.ServeHTTP(w, r)
				if w.Code != tt.status || !json.Valid(w.Body.Bytes()) || !strings.Contains(w.Body.String(), tt.says) {
					t.Errorf("%s: %d %s, want %d with %q", tt.what, w.Code, w.Body, tt.status, tt.says)
				}
			}
			c.done(c.do(cf.OfInstance, cf.OperationDelete, "a", state.ServiceStart{}))
			c.nothingLeft()
		})
	}
}

type specificationCase struct {
	what, request, body string
	status              int
	says                string
}

// specificationCases begin with the instance a of the offering's first plan, and its key key-a.
func specificationCases(o, other engine.Offering) []specificationCase {
	body := func(service, plan, more string) string {
		return fmt.Sprintf(`{"service_id": %q, "plan_id": %q, "organization_guid": "org", "space_guid": "space"%s}`, service, plan, more)
	}
	plan := o.Plans[0].ID
	same, odd, ids := body(o.ID, plan, ""), body(o.ID, plan, `, "parameters": {"colour": 1}`), "?service_id="+o.ID+"&plan_id="+plan
	const a, none, async = " service_instances/a", " service_instances/none", "?accepts_incomplete=true"
	cases := []specificationCase{
		{"no version", "GET catalog", "", 412, "Version"},
		{"catalog", "GET catalog", "", 200, plan},
		{"provision again", "PUT" + a + async, same, 200, ""},
		{"provision as something else", "PUT" + a + async, body(other.ID, other.Plans[0].ID, ""), 409, ""},
		{"unknown service", "PUT" + none + async, body("x", plan, ""), 400, "service-id"},
		{"unknown plan", "PUT" + none + async, body(o.ID, "x", ""), 400, "plan-id"},
		{"unknown parameter", "PUT" + none + async, odd, 422, "colour"},
		{"update nothing", "PATCH" + a + async, body(o.ID, "", ""), 200, ""},
		{"poll what is gone", "GET" + none + "/last_operation" + ids, "", 410, ""},
		{"bind", "PUT" + a + "/service_bindings/new", same, 201, "credentials"},
		{"bind again", "PUT" + a + "/service_bindings/key-a", same, 200, "credentials"},
		{"bind as something else", "PUT" + a + "/service_bindings/key-a", body(o.ID, plan, `, "app_guid": "app"`), 409, ""},
		{"bind with parameters", "PUT" + a + "/service_bindings/odd", odd, 422, "no parameters"},
		{"bind to nothing", "PUT" + none + "/service_bindings/new", same, 404, ""},
		{"unbind without ids", "DELETE" + a + "/service_bindings/key-a", "", 400, "service_id"},
		{"unbind", "DELETE" + a + "/service_bindings/key-a" + ids, "", 200, ""},
		{"unbind nothing", "DELETE" + a + "/service_bindings/none" + ids, "", 410, ""},
		{"deprovision without ids", "DELETE" + a, "", 400, "service_id"},
		{"deprovision nothing", "DELETE" + none + ids, "", 410, ""},
	}
	if !o.Port {
		cases = append(cases,
			specificationCase{"provision synchronously", "PUT" + none, same, 422, "AsyncRequired"},
			specificationCase{"poll", "GET" + a + "/last_operation" + ids, "", 200, "succeeded"})
	}
	if o.Copies {
		cases = append(cases,
			specificationCase{"back up synchronously", "PATCH" + a, body(o.ID, "", `, "parameters": {"backup": true}`), 422, "AsyncRequired"},
			specificationCase{"fetch", "GET" + a, "", 200, plan},
			specificationCase{"fetch nothing", "GET" + none, "", 404, ""})
	}
	return append(cases, specificationCase{"deprovision", "DELETE" + a + ids, "", 200, ""})
}
