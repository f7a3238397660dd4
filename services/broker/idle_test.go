package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stackato/stackato/controller/state"
)

// TestIdle: a Primary with nothing to do looks at its servers once a minute, also after nodes have changed. A loop that does not
// wait would never let this test's clock go on.
func TestIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCloud(t)
		c.lead()
		c.done(c.create("a", "own-free"))
		synctest.Wait()
		c.change(false)
		synctest.Wait()
		c.mu.Lock()
		before := c.asked
		c.mu.Unlock()
		time.Sleep(time.Hour)
		c.mu.Lock()
		defer c.mu.Unlock()
		if n := c.asked - before; n < 60 || n > 3360 { // each plan of the catalog takes 360
			t.Errorf("nodes were asked for %d times in an hour", n)
		}
	})
}

// TestPurgedWithoutRole: a service that was purged while no node runs its role waits for the role, without haste.
func TestPurgedWithoutRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCloud(t)
		c.lead()
		c.done(c.create("a", "shared-free"))
		c.done(c.create("b", "shared-free"))
		c.change(true)
		c.must(state.DeleteServiceInstance.Do(t.Context(), c.store, state.Target{GUID: "a", At: time.Now()}))
		time.Sleep(time.Hour)
		c.change(false)
		c.await("the role to see to it", func(v *state.View) bool { return !v.DataServers()[0].Holds("a") })
	})
}
