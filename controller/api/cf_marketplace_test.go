package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"code.cloudfoundry.org/brokerapi/v13/domain"

	"github.com/stackato/stackato/controller/osb/osbtest"
	"github.com/stackato/stackato/controller/state"
)

// newMarket is a platform with the broker "db", whose plans everybody can have, and the service instance "data".
// The client is logged in as administrator.
func newMarket(t *testing.T, change func(*domain.Service)) (*platform, *osbtest.Broker) {
	t.Helper()
	t.Parallel()
	p, b := newPlatform(t), osbtest.New(t)
	p.primary(0)
	b.Change(change)
	p.as("admin")
	p.cf("create-service-broker", "db", osbtest.Username, osbtest.Password, b.URL)
	p.cf("enable-service-access", "postgres")
	p.cf("create-service", "postgres", "small", "data", "--wait")
	return p, b
}

// brokersDone waits until no broker has anything left to do.
func (p *platform) brokersDone() {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
	defer cancel()
	if err := p.store.Await(ctx, func(v *state.View) bool { return len(v.OpenServiceOperations()) == 0 }); err != nil {
		p.Fatalf("%v: %+v", err, p.store.Local().OpenServiceOperations())
	}
}

func (p *platform) wantBindings(b *osbtest.Broker, want int) {
	p.Helper()
	p.brokersDone()
	if got := b.Bindings(); len(got) != want {
		p.Errorf("the broker has the bindings %v, want %d", got, want)
	}
}

// refuseDeletions has the broker fail whatever it is asked to delete.
func refuseDeletions(w http.ResponseWriter, r *http.Request) bool {
	if r.Method == http.MethodDelete {
		http.Error(w, `{"description": "it is locked"}`, http.StatusInternalServerError)
	}
	return r.Method == http.MethodDelete
}

func TestSharedServicesWithTheRealClient(t *testing.T) {
	p, b := newMarket(t, nil)
	p.cfFails("share-service", "data", "-s", "other").has("Feature Disabled: service_instance_sharing")
	p.cf("enable-feature-flag", "service_instance_sharing")
	p.cf("share-service", "data", "-s", "other").has("OK")
	p.cf("target", "-s", "other")
	p.cf("services").has("data postgres small")
	p.cf("service", "data").has("This service instance is shared from space dev of org acme")
	p.cf("cups", "cache")
	p.cfFails("rename-service", "cache", "data").has("The service instance name is taken: data")
	p.cf("create-service", "postgres", "small", "data").has("already exists")
	p.cf("create-app", "guest")
	p.cf("bind-service", "guest", "data").has("OK")
	p.cf("env", "guest").has(`"password": "secret-of-`)

	p.cf("target", "-s", "dev")
	p.cfFails("rename-service", "data", "cache").has("The service instance name is taken: cache")
	p.cf("service", "data").has("acme other 1")
	b.Misbehave(refuseDeletions)
	p.cfFails("unshare-service", "data", "-s", "other", "-f").has("The binding of the app guest to the service instance data could not be removed", "it is locked")
	b.Misbehave(nil)
	p.cf("unshare-service", "data", "-s", "other", "-f").has("OK")
	p.wantBindings(b, 0)
	p.cf("target", "-s", "other")
	p.cf("services").lacks("data")
	p.cf("env", "guest").lacks("secret-of-")
}

func TestRouteServicesOfBrokersWithTheRealClient(t *testing.T) {
	p, b := newMarket(t, nil)
	bind := []string{"bind-route-service", "stackato.test", "--hostname", "shop", "data", "-c", `{"rate": 5}`}
	p.cf("create-route", "stackato.test", "--hostname", "shop")
	p.cfFails(bind...).has("postgres is no route service")
	b.Change(func(s *domain.Service) { s.Requires = []domain.RequiredPermission{domain.PermissionRouteForwarding} })
	p.cf("update-service-broker", "db", osbtest.Username, osbtest.Password, b.URL)

	p.as("dev")
	p.cf(bind...).has("OK", "Requests are not sent through route services yet")
	p.cf(bind...).has("already bound")
	p.cf("routes").has("shop stackato.test http data")
	p.cf("curl", "/v3/service_route_bindings").has("proxy.example.com/shop.stackato.test", `"succeeded"`).lacks("secret-of-")
	p.cf("curl", "/v3/service_route_bindings/"+p.store.Local().RouteBindings()[0].GUID+"/parameters").has(`"rate"`)
	if strings.Contains(fmt.Sprintf("%s", p.store.Local().RouteBindings()), "secret-of-") {
		t.Error("a row holds the password of the route service")
	}
	p.cf("unbind-route-service", "stackato.test", "--hostname", "shop", "data", "-f").has("OK")
	p.wantBindings(b, 0)

	// The route goes while the broker is still binding it.
	b.Slow(true)
	p.cf(bind...).has("in progress")
	p.cf("delete-route", "stackato.test", "--hostname", "shop", "-f")
	b.Slow(false)
	p.wantBindings(b, 0)

	p.cf("create-route", "stackato.test", "--hostname", "shop")
	p.cf(bind...)
	p.wantBindings(b, 1)
	p.cf("delete-service", "data", "-f", "--wait")
	p.wantBindings(b, 0)
}

func TestServiceUpgradesAndLabelsWithTheRealClient(t *testing.T) {
	p, b := newMarket(t, nil)
	p.cf("upgrade-service", "data", "-f").has("No upgrade is available")
	b.Change(func(s *domain.Service) {
		s.Plans = s.Plans[:1]
		s.Plans[0].MaintenanceInfo = &domain.MaintenanceInfo{Version: "2.0.0", Description: "a newer kernel"}
	})
	p.cf("rename-service-broker", "db", "sql").has("OK") // it reads the catalog again
	p.cf("marketplace").has("postgres small A database sql")
	p.cf("services").has("create succeeded sql yes")
	p.cf("service", "data").has("There is an upgrade available", "a newer kernel")
	p.cf("upgrade-service", "data", "-f", "--wait").has("OK")
	p.cf("services").has("update succeeded sql no")
	for _, i := range b.Instances() {
		if i.MaintenanceInfo == nil || i.MaintenanceInfo.Version != "2.0.0" {
			t.Errorf("the broker was told of %+v", i.MaintenanceInfo)
		}
	}

	p.cf("rename-service", "data", "orders").has("OK")
	for kind, name := range map[string]string{"service-instance": "orders", "service-broker": "sql", "service-offering": "postgres", "service-plan": "small"} {
		p.cf("set-label", kind, name, "team=red")
		p.cf("labels", kind, name).has("team red")
	}
}

func TestServiceQuotasWithTheRealClient(t *testing.T) {
	p, _ := newMarket(t, func(s *domain.Service) { s.Plans[1].Free = new(false) })
	p.cf("create-space-quota", "one", "-s", "1")
	p.cf("set-space-quota", "dev", "one")
	p.cfFails("create-service", "postgres", "small", "second").has("exceeded your space's services limit")
	p.cfFails("update-service", "data", "-p", "large").has("paid service plans are not allowed for your space")
	p.cf("update-space-quota", "one", "--allow-paid-service-plans")
	p.cf("update-service", "data", "-p", "large").has("OK")

	quota, _ := p.store.Local().Space("dev-space")
	p.cf("curl", "-X", "PATCH", "/v3/space_quotas/"+quota.QuotaGUID, "-d", `{"services": {"total_service_keys": 1}}`)
	p.cf("create-service-key", "data", "first")
	p.cf("create-service-key", "data", "first").has("already exists")
	p.cfFails("create-service-key", "data", "second").has("exceeded your space's limit for service binding of type key")
	p.cf("delete-service-key", "data", "first", "-f").has("OK")
	p.cf("create-service-key", "data", "second")
	p.cf("service-keys", "data").has("second create succeeded").lacks("first")

	p.cf("disable-service-access", "postgres", "-p", "small").has("OK")
	p.as("dev")
	p.cf("marketplace").has("postgres large A database")
}

// TestBrokerThatKeepsWithTheRealClient: deletions say what is in the way, and administrators can purge it.
func TestBrokerThatKeepsWithTheRealClient(t *testing.T) {
	p, b := newMarket(t, nil)
	p.cf("create-app", "shop")
	p.cf("bind-service", "shop", "data")
	b.Misbehave(refuseDeletions)
	p.cfFails("delete", "shop", "-f").has("The binding of the app shop to the service instance data could not be removed", "it is locked")
	p.cfFails("delete-org", "acme", "-f").has("The service instance data could not be removed", "it is locked")
	p.cf("apps").has("shop")

	p.as("dev")
	p.cfFails("purge-service-instance", "data", "-f").has("not authorized")
	p.as("admin")
	p.cf("purge-service-instance", "data", "-f").has("OK")
	p.cf("create-service", "postgres", "small", "second")
	p.cf("purge-service-offering", "postgres", "-f").has("OK")
	p.cf("services").has("No service instances found")
	p.cf("delete-org", "acme", "-f").has("OK")
}

// TestSameNamesAtOnceWithTheRealClient: of clients that ask for the same at the same time, one gets it and the others are told that it exists.
func TestSameNamesAtOnceWithTheRealClient(t *testing.T) {
	p, b := newMarket(t, nil)
	p.cf("create-app", "shop")
	for _, args := range [][]string{{"create-service", "postgres", "small", "second"}, {"bind-service", "shop", "data"}, {"create-service-key", "data", "key"}} {
		var clients sync.WaitGroup
		var late atomic.Int64
		for range 3 {
			clients.Go(func() {
				if out, err := p.run(args...); err != nil {
					t.Errorf("%q: %v\n%s", args, err, out)
				} else if strings.Contains(out, "already") {
					late.Add(1)
				}
			})
		}
		if clients.Wait(); late.Load() != 2 {
			t.Errorf("%q: %d of 3 clients were told that it exists", args, late.Load())
		}
	}
	p.wantBindings(b, 2)
	if got := b.Instances(); len(got) != 2 {
		t.Errorf("the broker has the instances %v", got)
	}
}

func TestBrokerOfOneSpaceWithTheRealClient(t *testing.T) {
	t.Parallel()
	p, b := newPlatform(t), osbtest.New(t)
	p.primary(0)
	p.cf("create-service-broker", "mine", osbtest.Username, osbtest.Password, b.URL, "--space-scoped").has("OK")
	p.cf("create-service", "postgres", "small", "data").has("OK")
	p.as("admin")
	p.cf("target", "-s", "other")
	p.cf("marketplace").has("No service offerings found")
	p.cf("delete-org", "acme", "-f")
	p.cf("service-brokers").has("No service brokers found")
	if got := b.Instances(); len(got) != 0 {
		t.Errorf("the broker keeps %v", got)
	}
}
