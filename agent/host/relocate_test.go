package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stackato/stackato/wire/dataservice"
)

func TestRelocate(t *testing.T) {
	dir := t.TempDir()
	d := Servers(filepath.Join(dir, "services"))
	s := dataservice.Server{ID: "7f9d5a52-94ad-4fe1-8e95-2a6e4d3f6f51", Role: "redis", UID: os.Getuid()}
	if err := d.Put(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(string(d), s.Role, s.ID, "data", "file")
	if err := os.WriteFile(file, []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, place := range []string{"first", "second"} {
		to := filepath.Join(dir, place)
		r, err := d.Relocate(to)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Copy(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := r.Finish(); err != nil {
			t.Fatal(err)
		}
		there, err := os.ReadFile(file)
		if is, _ := filepath.EvalSymlinks(file); string(there) != "data" || !strings.HasPrefix(is, to+"/") {
			t.Errorf("%s: %q in %s, %v", place, there, is, err)
		}
		if old, err := contents(filepath.Join(dir, "first")); place == "second" && len(old) > 0 {
			t.Errorf("at the old place are %q, %v", old, err)
		}
	}
	for to, want := range map[string]string{
		"relative": "absolute", dir + "/second": "already", dir + "/second/redis": "already", dir: "already", "/proc/self": "not empty",
	} {
		if _, err := d.Relocate(to); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", to, err)
		}
	}
}
