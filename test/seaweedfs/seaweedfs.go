// Package seaweedfs starts SeaweedFS, a real S3 server, for tests.
package seaweedfs

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"
)

// The keys that the server takes.
const (
	AccessKey = "stackato"
	SecretKey = "secret1234567890"
)

// Env has the keys as variables.
var Env = []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey}

// Start runs the server until the test ends, and returns its URL. The test is skipped where the program is missing.
func Start(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("weed")
	if err != nil {
		t.Skip("SeaweedFS is not there: micromamba install -c conda-forge seaweedfs")
	}
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	l.Close()
	cmd := exec.Command(program, "mini", "-dir", t.TempDir(), "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", //nolint:noctx // ended below, after the test's context
		"-s3.port", fmt.Sprint(port), "-admin.ui=false", "-webdav=false")
	cmd.Env = append(os.Environ(), Env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	address := fmt.Sprintf("http://127.0.0.1:%d", port)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for !answers(ctx, address+"/healthz") {
		if ctx.Err() != nil {
			t.Fatal("SeaweedFS does not answer")
		}
		time.Sleep(50 * time.Millisecond)
	}
	return address
}

func answers(ctx context.Context, url string) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}
