package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/stackato/stackato/controller/deploy"
	"github.com/stackato/stackato/jobs"
)

// TestWhyNoServer: a port collision passes by itself, and must not look like a node without room.
func TestWhyNoServer(t *testing.T) {
	for exhausted, final := range map[string]bool{"memory": true, "reserved alloc port collision: collision when reserving port": false} {
		nomad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Nomad-Index", "1")
			w.Header().Set("X-Nomad-LastContact", "0")
			fmt.Fprint(w, map[string]string{
				"server-a": `{"ID": "server-a"}`, "evaluations": `[{"Status": "blocked"}]`, "allocations": `[]`,
				"plan": fmt.Sprintf(`{"FailedTGAllocs": {%q: {"NodesExhausted": 1, "DimensionExhausted": {%q: 1}}}}`, jobs.Group, exhausted),
			}[path.Base(r.URL.Path)])
		}))
		t.Cleanup(nomad.Close)
		c, err := deploy.NewClient(nomad.Listener.Addr().String(), func() (string, error) { return "token", nil })
		if err != nil {
			t.Fatal(err)
		}
		if why := (deploy.Servers{Client: c}).Why(t.Context(), "a"); (why != "") != final {
			t.Errorf("%s: %q", exhausted, why)
		}
	}
}
