package enginetest

import (
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/stackato/stackato/services/engine"
)

// concurrent does what several developers may do at once: they share a server, or bind the same instance.
func (p *promises) concurrent(t *testing.T) {
	ctx, server := deadline(t, 3*time.Minute), p.server.Server
	instances, bindings := make([]engine.Instance, 4), make([]engine.Binding, 4)
	for n := range instances {
		instances[n] = engine.Instance{ID: uuid.NewString(), Plan: p.one.Plan}
		bindings[n] = engine.Binding{ID: uuid.NewString(), Password: "together12345678"}
	}
	together := func(what string, do func(n int) error) {
		var all sync.WaitGroup
		for n := range instances {
			all.Go(func() {
				if err := do(n); err != nil {
					t.Errorf("%s: %v", what, err)
				}
			})
		}
		all.Wait()
	}
	if p.Engine.Describe().Shared {
		for range 20 { // conflicts are rare
			together("provision", func(n int) error { return p.Engine.Provision(ctx, server, instances[n]) })
		}
		together("deprovision", func(n int) error { return p.Engine.Deprovision(ctx, server, instances[n]) })
	}
	creds := make([]engine.Credentials, len(bindings))
	together("bind", func(n int) (err error) {
		creds[n], err = p.Engine.Bind(ctx, server, p.one, bindings[n])
		return err
	})
	for _, c := range creds {
		count(t, p.open(t, c))
	}
	together("unbind", func(n int) error { return p.Engine.Unbind(ctx, server, p.one, bindings[n]) })
	for _, c := range creds {
		p.refused(t, c, "")
	}
}
