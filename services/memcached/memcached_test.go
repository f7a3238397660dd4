package memcached

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/services/engine/enginetest"
)

// TestMemcached: memcached keeps nothing but its users, and forgets what does not fit.
func TestMemcached(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	e := Engine{}
	s := enginetest.Start(t, e, engine.Limits{MemoryMB: 64, SizeMB: 8, Connections: 100}, "")
	app := engine.Binding{ID: "a1b7e0d4-42a5-4a80-90b7-8f9f1ff6f001", Password: "first1234567890ab"}
	for range 2 {
		if _, err := e.Bind(ctx, s.Server, engine.Instance{}, app); err != nil {
			t.Fatal(err, s.Logs())
		}
	}
	login := func() (conn, error) { return dial(ctx, s.Server, app.User(), app.Password) }
	c, err := login()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	text := strings.Repeat("0123456789abcdef", 4096)
	for n := range 512 { // 32 MB
		if _, _, err := c.ask(opSet, make([]byte, 8), strconv.Itoa(n), text); err != nil {
			t.Fatal(err)
		}
	}
	if u, err := e.Enforce(ctx, s.Server, engine.Instance{}); err != nil || u.Bytes < 4<<20 || u.Bytes > 8<<20 {
		t.Errorf("%+v, %v: want less than 8 MB of 32", u, err)
	}
	if _, err := dial(ctx, s.Server, "stackato", "wrong"); err == nil || !strings.Contains(err.Error(), "Auth failure") {
		t.Errorf("a wrong password: %v", err)
	}

	old := s.Server
	s.Stop()
	s.AdminPassword, s.Process.AdminPassword = "changed1234567890", "changed1234567890"
	s.Create()
	if e.Check(ctx, old) == nil || e.Unbind(ctx, old, engine.Instance{}, app) == nil {
		t.Error("the former password still counts")
	}
	if c, err = login(); err != nil {
		t.Fatal(err)
	}
	_ = c.Close()

	for range 2 {
		if err := e.Unbind(ctx, s.Server, engine.Instance{}, app); err != nil {
			t.Fatal(err, s.Logs())
		}
	}
	for range 2 { // the second time after a restart
		if _, err := login(); err == nil || !strings.Contains(err.Error(), "Auth failure") {
			t.Errorf("a user that was unbound: %v", err)
		}
		s.Kill()
		s.Create()
	}
}

// TestUnencrypted: only a server of that plan answers without TLS.
func TestUnencrypted(t *testing.T) {
	s := enginetest.Start(t, Engine{}, engine.Limits{MemoryMB: 64}, "")
	s.Unencrypted = true
	if (Engine{}).Check(t.Context(), s.Server) == nil {
		t.Error("an ordinary server answers without TLS")
	}
	s.Stop()
	s.Process.Unencrypted = true
	s.Create() // waits for Check
}
