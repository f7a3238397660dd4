package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestPacker holds the form of the machine images, and that packer takes them.
func TestPacker(t *testing.T) {
	if _, err := exec.LookPath("packer"); err != nil {
		t.Skip("packer is not there: apt-get install packer")
	}
	dir := t.TempDir()
	for _, name := range []string{"stackato", "stackato-stack", "stackato-services"} {
		must(t, os.WriteFile(filepath.Join(dir, name+"_amd64.deb"), nil, 0o600))
		must(t, os.WriteFile(filepath.Join(dir, name+"_arm64.deb"), nil, 0o600))
	}
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", dir+"/key").CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen: %v: %s", err, out)
	}
	for _, args := range [][]string{
		{"fmt", "-check", "-diff", "."},
		{"validate", "-var", "packages=" + dir, "-var", "work=" + dir, "."},
	} {
		cmd := exec.Command("packer", args...)
		cmd.Dir = "../packer"
		cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("packer %s: %v:\n%s", args[0], err, out)
		}
	}
}
