package host

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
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

// TestMachineKeys: a backup to S3 gets the credentials of the instance profile of the node that runs it.
func TestMachineKeys(t *testing.T) {
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		text := "data-node" // the token of the session, and the name of the role
		if strings.HasSuffix(r.URL.Path, "/security-credentials/data-node") {
			text = `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "secret", "Token": "token", "Expiration": "2999-01-01T00:00:00Z"}`
		}
		_, _ = io.WriteString(w, text)
	}))
	defer metadata.Close()
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.URL, "AWS_EC2_METADATA_DISABLED": "false",
		"AWS_ACCESS_KEY_ID": "", "AWS_PROFILE": "", "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_CONFIG_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	d := Servers(t.TempDir())
	s := dataservice.Server{ID: "a1", Role: "backups", UID: os.Getuid(), Env: []string{"A=1", dataservice.MachineKeys, "B=2"}}
	if err := d.Put(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	env := d.variables(s.Role, s.ID)
	for name, want := range map[string]string{"A": "1", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token", "B": "2"} {
		if got := env(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}

	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	if err := d.Put(t.Context(), s); err == nil || !strings.Contains(err.Error(), "cloud/blobs_key") {
		t.Errorf("without an instance profile: %v", err)
	}
}
