package host

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/rpcerr"
)

func TestServers(t *testing.T) {
	d := Servers(t.TempDir())
	s := dataservice.Server{ID: "a1", Role: "redis", UID: os.Getuid(), Port: 12000, Env: []string{"A=it's\n$HOME `x`", "B=2"}}
	if err := d.Put(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(string(d), "redis", "a1")
	out, err := exec.Command("/bin/sh", "-c", `. `+dir+`/config/env; printf '%s|%s' "$A" "$B"`).Output()
	if string(out) != "it's\n$HOME `x`|2" {
		t.Errorf("a shell reads %q, %v", out, err)
	}
	if info, err := os.Stat(dir + "/config/env"); err != nil || info.Mode().Perm() != 0o400 {
		t.Errorf("the environment is open to others: %v, %v", info, err)
	}
	if got := d.List("redis"); len(got) != 1 || got[0].ID != "a1" || got[0].Env != nil || len(d.List("mysql")) != 0 {
		t.Errorf("list %+v", got)
	}

	// A server that has run gets no empty directory in place of its data.
	s.HasData = true
	if err := d.Put(t.Context(), s); err != nil {
		t.Error(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := d.Put(t.Context(), s); !errors.Is(err, rpcerr.Precondition) || !strings.Contains(err.Error(), dir) {
		t.Errorf("without its data: %v", err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory was made")
	}

	for _, id := range []string{"..", "../a1", "", "a/b"} {
		if err := d.Remove(t.Context(), dataservice.Removal{ID: id, Role: "redis"}); !errors.Is(err, rpcerr.Invalid) {
			t.Errorf("remove %q: %v", id, err)
		}
	}
}
