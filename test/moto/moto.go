// Package moto starts moto_server, which plays AWS on this machine, for tests.
package moto

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"testing"
	"time"
)

// Start runs the server until the test ends, and returns its URL. The test is
// skipped where the program is missing.
func Start(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("moto_server")
	if err != nil {
		t.Skip("moto plays AWS, and is not there: pip install 'moto[server]'")
	}
	// It takes seconds to begin to listen: at 127.0.0.1 another test could have the port by then.
	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.N(250), rand.N(250), 1+rand.N(250))
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	_, port, _ := net.SplitHostPort(address)
	// It has none of AWS's managed policies, so terraform/ cannot attach one: they allow too much.
	cmd := exec.Command(program, "-H", host, "-p", port) //nolint:noctx // ended below, after the test's context
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for {
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err == nil {
			c.Close()
			return "http://" + address
		}
		if ctx.Err() != nil {
			t.Fatalf("moto does not answer: %v", err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
