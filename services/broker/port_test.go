package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// TestPorts: harbor services that are created at once get different ports, and only deleting a service frees its port.
func TestPorts(t *testing.T) {
	c := newCloud(t)
	c.lead()
	const services = 50
	var all sync.WaitGroup
	for i := range services {
		all.Go(func() { c.done(c.create(fmt.Sprint("p", i), "stackato-harbor-free")) })
	}
	all.Wait()
	wantPorts := func(want int) {
		t.Helper()
		taken := map[int]bool{}
		for _, r := range c.store.Local().Routes() {
			taken[r.Port] = true
		}
		if len(taken) != want {
			t.Errorf("%d ports are taken, want %d", len(taken), want)
		}
	}
	wantPorts(services)

	c.done(c.key("p0"))
	r, _ := c.store.Local().Route("p0")
	key, _ := c.store.Local().ServiceBinding("key-p0")
	if want := fmt.Sprintf(`"hostname":"harbor.example.com","int_port":%d,"port":%[1]d`, r.Port); !strings.Contains(string(key.Credentials), want) {
		t.Errorf("credentials %s, want %s", key.Credentials, want)
	}

	target := func(guid string) state.Target { return state.Target{GUID: guid, At: time.Now()} }
	for _, err := range []error{state.DeleteRoute.Do(t.Context(), c.store, target("p0")), state.DeleteDomain.Do(t.Context(), c.store, target(r.DomainGUID))} {
		if !strings.Contains(fmt.Sprint(err), "belongs to a harbor service") {
			t.Errorf("deleting the port or its domain: %v", err)
		}
	}
	_, err := c.store.DeleteUnmappedRoutes(t.Context(), target("space"))
	c.must(err)
	wantPorts(services)

	c.done(c.do(cf.OfInstance, cf.OperationDelete, "p0", state.ServiceStart{}))
	c.must(state.DeleteServiceInstance.Do(t.Context(), c.store, target("p1"))) // purged
	wantPorts(services - 2)
}
