package enginetest

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/test/seaweedfs"
)

// Client is an app that keeps texts under numbers, by the engine's ordinary driver.
type Client interface {
	// Put returns when the server has acknowledged the text.
	Put(ctx context.Context, key int, text string) error
	// Count returns how many texts there are.
	Count(ctx context.Context) (int, error)
	// Clear deletes all texts, also where the instance is full.
	Clear(ctx context.Context) error
	Close()
}

// Case is an engine with what is special about it.
type Case struct {
	Engine engine.Engine
	// Open connects with the credentials of a binding.
	Open func(ctx context.Context, c engine.Credentials, t *tls.Config) (Client, error)
	// Size is that of an instance, in MB, which texts of 64 KiB fill; 0 if a full one cannot delete.
	Size int
	// Refused are parts of the errors that apps get: for a wrong password, for another
	// instance's data, for writing to a full instance.
	WrongPassword, Stranger, Full string
	// Lingers says that connections outlive their binding until they end by themselves.
	Lingers bool
	// Loses says that the last writes before a server was lost may be lost in a group.
	Loses bool
	// Backend is the URI of Process.Backend.
	Backend string
	// Volumes are those of [Server].
	Volumes []string
	// Bucket says that copies are tried in S3, too: one engine is enough, all have the same programs.
	Bucket bool
}

// Reader is a Client whose texts can be compared.
type Reader interface {
	Texts(ctx context.Context) (map[int]string, error)
}

const (
	guid1, guid2 = "7f9d5a52-94ad-4fe1-8e95-2a6e4d3f6f51", "1c1f64a5-0b6c-4d0e-9a3c-55f1c3f5d002"
	binding1     = "a1b7e0d4-42a5-4a80-90b7-8f9f1ff6f001"
	binding2     = "b2c8f1e5-53b6-4b91-81c8-9fa020070002"
	binding3     = "c3d9a2f6-64c7-4ca2-92d9-afb131181003"
)

// promises is a server with two instances and what was bound to them.
type promises struct {
	Case
	server   *Server
	one, two engine.Instance
	app      engine.Binding
	creds    engine.Credentials
}

// Run holds an engine to what every data service promises.
func Run(t *testing.T, c Case) {
	o := c.Engine.Describe()
	plan := o.Plans[0]
	limits := plan.Limits
	if o.Shared {
		limits = o.Server
	}
	p := &promises{Case: c, one: engine.Instance{ID: guid1, Plan: plan}, two: engine.Instance{ID: guid2, Plan: plan}, app: engine.Binding{ID: binding1, Password: "first1234567890ab"}}
	p.server = Start(t, c.Engine, limits, c.Backend, c.Volumes...)

	t.Run("every step can be repeated", p.repeat)
	if t.Failed() {
		return // nothing is bound
	}
	t.Run("steps can run at the same time", p.concurrent)
	t.Run("the wrong password and strangers are refused", p.strangers)
	t.Run("data outlive the container", p.recreate)
	t.Run("a killed server has what it acknowledged", p.kill)
	if c.Backend == "" {
		t.Run("a full disk loses nothing", p.fullDisk)
	}
	if o.Copies && !o.Definitions { // test/e2e clones those
		t.Run("a copy can be restored into another instance", func(t *testing.T) { p.copies(t, "/copies", nil) })
	}
	if c.Bucket {
		t.Run("so can a copy in S3", func(t *testing.T) {
			p.copies(t, "s3:"+seaweedfs.Start(t)+"/copies/instance", seaweedfs.Env)
		})
	}
	t.Run("a full instance refuses to grow", p.full)
	t.Run("what is unbound and deleted is gone", p.delete)
}

func (p *promises) repeat(t *testing.T) {
	ctx := deadline(t, time.Minute)
	for range 2 {
		if err := errors.Join(p.Engine.Provision(ctx, p.server.Server, p.one), p.Engine.Provision(ctx, p.server.Server, p.two)); err != nil {
			t.Fatal(err)
		}
		var err error
		if p.creds, err = p.Engine.Bind(ctx, p.server.Server, p.one, p.app); err != nil {
			t.Fatal(err)
		}
	}
	c := p.open(t, p.creds)
	put(t, c, 1, "a text")
}

func (p *promises) strangers(t *testing.T) {
	ctx := deadline(t, time.Minute)
	wrong := p.creds
	wrong.Password = "wrong1234567890ab"
	p.refused(t, wrong, p.WrongPassword)
	wrong = p.creds
	wrong.User = engine.Binding{ID: binding2}.User()
	p.refused(t, wrong, "")

	if p.Engine.Describe().Shared {
		other, err := p.Engine.Bind(ctx, p.server.Server, p.two, engine.Binding{ID: binding2, Password: "other1234567890ab"})
		if err != nil {
			t.Fatal(err)
		}
		put(t, p.open(t, other), 1, "of the other")
		other.Name = p.creds.Name
		p.refused(t, other, p.Stranger)
	}
}

// refused tries to count texts with credentials that must not do.
func (p *promises) refused(t *testing.T, creds engine.Credentials, want string) {
	t.Helper()
	ctx := deadline(t, 20*time.Second)
	c, err := p.Open(ctx, creds, p.server.Config())
	if err == nil {
		_, err = c.Count(ctx)
		c.Close()
	}
	if err == nil || errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
		t.Errorf("user %s of %q: %v, want an error with %q", creds.User, creds.Name, err, want)
	}
}

func (p *promises) recreate(t *testing.T) {
	old := p.server.Server
	p.server.Stop()
	p.server.AdminPassword, p.server.Process.AdminPassword = "changed1234567890", "changed1234567890"
	p.server.Create()
	if err := p.Engine.Check(deadline(t, 20*time.Second), old); err == nil {
		t.Error("the administrator's former password still counts")
	}
	if n := count(t, p.open(t, p.creds)); n != 1 {
		t.Errorf("%d texts after the container was made anew, want 1", n)
	}
}

func (p *promises) kill(t *testing.T) {
	ctx := deadline(t, 3*time.Minute)
	const writers, enough = 4, 400
	var acknowledged atomic.Int64
	reached := make(chan struct{})
	var all sync.WaitGroup
	for w := range writers {
		c := p.open(t, p.creds)
		all.Go(func() {
			for n := 0; c.Put(ctx, 1000*1000*(w+1)+n, "a text") == nil; n++ {
				if acknowledged.Add(1) == enough {
					close(reached)
				}
			}
		})
	}
	select {
	case <-reached:
	case <-ctx.Done():
		t.Fatalf("%d writes in three minutes", acknowledged.Load())
	}
	p.server.Kill()
	all.Wait()
	p.server.Create()
	there := count(t, p.open(t, p.creds)) - 1 // that of the beginning
	t.Logf("%d writes acknowledged, %d there after the kill", acknowledged.Load(), there)
	if int64(there) < acknowledged.Load() {
		t.Errorf("%d acknowledged writes are lost", acknowledged.Load()-int64(there))
	}
}

// fullDisk writes until the disk takes no more. What was acknowledged is there when there is room again.
func (p *promises) fullDisk(t *testing.T) {
	ctx := deadline(t, 3*time.Minute)
	c := p.open(t, p.creds)
	before := count(t, c)
	free := p.server.FillDisk()
	text := strings.Repeat("text", 4<<10)
	acknowledged, refused := 0, false
	for n := range 200 { // 3 MB: some fit into files that are there already
		try, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := c.Put(try, 9_000_000+n, text)
		cancel()
		if refused = err != nil; refused {
			t.Logf("after %d writes: %v", acknowledged, err)
			break
		}
		acknowledged++
	}
	free()
	// As nodes do: a server that the full disk has left hanging is killed. RabbitMQ sometimes is.
	docker(t, "stop", "--time", "20", p.server.container)
	p.server.Remove()
	p.server.Create()
	c = p.open(t, p.creds)
	if n := count(t, c); n < before+acknowledged {
		t.Errorf("%d texts after the disk was full, %d were acknowledged", n, before+acknowledged)
	}
	put(t, c, 1, "a text")
	if !refused {
		t.Logf("all %d writes fitted", acknowledged)
	}
}

func (p *promises) full(t *testing.T) {
	if p.Size == 0 {
		c := p.open(t, p.creds)
		if err := c.Clear(deadline(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		put(t, c, 1, "a text")
		t.Skip("a full instance of this engine needs a larger plan: it cannot delete")
	}
	ctx := deadline(t, 2*time.Minute)
	small := p.one
	small.Plan.Name, small.Plan.SizeMB = "small", p.Size
	if err := p.Engine.Provision(ctx, p.server.Server, small); err != nil {
		t.Fatal(err)
	}
	random := make([]byte, 32<<10) // nothing that a server could compress
	_, _ = rand.Read(random)
	text := hex.EncodeToString(random)
	c := p.open(t, p.creds)
	var err error
	for n := 0; n < 32*p.Size && err == nil; n++ { // twice what fits
		err = c.Put(ctx, n, text)
	}
	p.enforce(t, small, true)
	c = p.open(t, p.creds)
	if err := c.Put(ctx, 1, text+"more"); err == nil || !strings.Contains(err.Error(), p.Full) {
		t.Errorf("writing to a full instance: %v, want an error with %q", err, p.Full)
	}
	if err := p.Engine.Provision(ctx, p.server.Server, small); !errors.As(err, new(engine.Refusal)) {
		t.Errorf("a plan that is too small: %v, want a refusal", err)
	}
	if err := c.Clear(ctx); err != nil {
		t.Fatalf("deleting from a full instance: %v", err)
	}
	p.enforce(t, small, false)
	put(t, p.open(t, p.creds), 1, "a text")
	if err := p.Engine.Provision(ctx, p.server.Server, p.one); err != nil {
		t.Errorf("the larger plan again: %v", err)
	}
}

// enforce does so until the instance is full, or is not: some servers count with a delay.
func (p *promises) enforce(t *testing.T, i engine.Instance, full bool) {
	t.Helper()
	ctx := deadline(t, 30*time.Second)
	for {
		u, err := p.Engine.Enforce(ctx, p.server.Server, i)
		if err == nil && u.Full == full {
			return
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%+v, %v: want full: %v", u, err, full)
		}
	}
}

func (p *promises) delete(t *testing.T) {
	ctx := deadline(t, time.Minute)
	c := p.open(t, p.creds)
	for range 2 {
		if err := p.Engine.Unbind(ctx, p.server.Server, p.one, p.app); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Count(ctx); err == nil && !p.Lingers {
		t.Error("the connection of a binding outlives it")
	}
	p.refused(t, p.creds, "")
	creds, err := p.Engine.Bind(ctx, p.server.Server, p.one, engine.Binding{ID: binding3, Password: "again1234567890ab"})
	if err != nil {
		t.Fatal(err)
	}
	if n := count(t, p.open(t, creds)); n != 1 {
		t.Errorf("another binding finds %d texts, want 1", n)
	}
	if !p.Engine.Describe().Shared {
		return
	}
	for range 2 {
		if err := p.Engine.Deprovision(ctx, p.server.Server, p.one); err != nil {
			t.Fatal(err)
		}
	}
	p.refused(t, creds, "")
}

func deadline(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// open connects until the test ends.
func (p *promises) open(t *testing.T, creds engine.Credentials) Client {
	t.Helper()
	c, err := p.Open(deadline(t, 20*time.Second), creds, p.server.Config())
	if err != nil {
		t.Fatalf("connecting as an app: %v\n%s", err, p.server.Logs())
	}
	t.Cleanup(c.Close)
	return c
}

func put(t *testing.T, c Client, key int, text string) {
	t.Helper()
	if err := c.Put(deadline(t, 20*time.Second), key, text); err != nil {
		t.Fatal(err)
	}
}

func count(t *testing.T, c Client) int {
	t.Helper()
	n, err := c.Count(deadline(t, time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	return n
}
