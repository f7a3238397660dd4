package install

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/agent/local"
	"github.com/stackato/stackato/wire/rpcerr"
)

// manager is a package manager: a script that gets the package's path without ".deb" as $base.
func manager(t *testing.T, script string) Installer {
	t.Helper()
	program := filepath.Join(t.TempDir(), "install")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nset -e\nbase=${1%.deb}\n: >$base.log\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return Installer{Dir: filepath.Join(t.TempDir(), "install"), Program: program}
}

func request(pkg string) local.InstallRequest {
	return local.InstallRequest{Digest: fmt.Sprintf("%x", sha256.Sum256([]byte(pkg)))}
}

func TestInstall(t *testing.T) {
	const pkg = "a package"
	tests := []struct {
		name, script string
		state        string
		detail       string
	}{
		{"installed", `grep -q "a package" "$1"; echo 0 >$base.exit`, local.InstallDone, ""},
		{"under way", ``, local.InstallRunning, ""},
		{"refused", `printf 'one\ntwo\nE: no room\n' >$base.log; echo 100 >$base.exit`, local.InstallFailed, "one; two; E: no room"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			i := manager(t, tt.script)
			if got, err := i.Installation(t.Context(), request(pkg)); got.State != local.InstallNone || err != nil {
				t.Errorf("before: %+v, %v", got, err)
			}
			if err := i.Install(t.Context(), request(pkg), strings.NewReader(pkg)); err != nil {
				t.Fatal(err)
			}
			if got, err := i.Installation(t.Context(), request(pkg)); got != (local.Installation{State: tt.state, Detail: tt.detail}) || err != nil {
				t.Errorf("after: %+v, %v", got, err)
			}
			if got, err := i.Installation(t.Context(), request("another")); got.State != local.InstallNone || err != nil {
				t.Errorf("another package: %+v, %v", got, err)
			}
		})
	}
}

func TestInstallRefuses(t *testing.T) {
	i := manager(t, "echo 0 >$base.exit")
	if err := i.Install(t.Context(), request("whole"), strings.NewReader("who")); !errors.Is(err, rpcerr.Invalid) {
		t.Errorf("half a package: %v", err)
	}
	if got, err := i.Installation(t.Context(), request("whole")); got.State != local.InstallNone || err != nil {
		t.Errorf("half a package: %+v, %v", got, err)
	}
	if err := i.Install(t.Context(), local.InstallRequest{Digest: "../../etc"}, strings.NewReader("")); !errors.Is(err, rpcerr.Invalid) {
		t.Errorf("a digest that is a path: %v", err)
	}
	i.Program = "/nowhere"
	if err := i.Install(t.Context(), request(""), strings.NewReader("")); !errors.Is(err, rpcerr.Precondition) {
		t.Errorf("a machine without the package: %v", err)
	}
}

// TestScript runs the script of the package with a package manager that is played.
func TestScript(t *testing.T) {
	if _, err := os.Stat("/run/systemd/system"); err == nil {
		t.Skip("systemd runs here: it would be asked to start a service")
	}
	bin := t.TempDir()
	for name, script := range map[string]string{
		"dpkg-deb": `cat "$2"`, // "--field FILE Package": the file holds the name
		"apt-get":  `for last; do :; done; echo "installing $last"; exit 7`,
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	program, err := filepath.Abs("../../../package/install-package")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"stackato": "installing ", "nginx": "is none of the packages stackato,"} {
		i := Installer{Dir: filepath.Join(t.TempDir(), "install"), Program: program}
		if err := i.Install(t.Context(), request(name), strings.NewReader(name)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		got := local.Installation{State: local.InstallRunning}
		for got.State == local.InstallRunning && ctx.Err() == nil {
			if got, err = i.Installation(ctx, request(name)); err != nil {
				t.Fatal(err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(10 * time.Millisecond):
			}
		}
		if got.State != local.InstallFailed || !strings.Contains(got.Detail, want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
