package volume

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// container is a process with files of its own.
func container(t *testing.T) *exec.Cmd {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("mounts: only as root")
	}
	c := exec.CommandContext(t.Context(), "sh", "-c", "mount --make-rprivate / && mount -t tmpfs none /mnt && echo ready && exec sleep 1000")
	c.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	if _, err := out.Read(make([]byte, 6)); err != nil {
		t.Skip("this machine lets nobody mount")
	}
	return c
}

// in runs a shell command where a container has its files.
func in(t *testing.T, c *exec.Cmd, script string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "nsenter", "-t", fmt.Sprint(c.Process.Pid), "-m", "sh", "-c", script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// TestVolume: containers share what is in a volume, nobody gets over its limit, and nothing of it stays mounted when they end.
func TestVolume(t *testing.T) {
	one, two := container(t), container(t)
	d := Dir(t.TempDir())
	var calls errgroup.Group
	for range 4 { // at once, as the broker and its keeper do
		calls.Go(func() error { return d.Create(t.Context(), 16, 2000) })
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*exec.Cmd{one, one, two} {
		if err := d.Attach(t.Context(), c.Process.Pid, "/mnt/fs/data"); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := in(t, one, "stat -c %u /mnt/fs/data && echo text >/mnt/fs/data/file && ls /mnt/fs/data && grep -c /mnt/fs/data /proc/self/mounts"); err != nil || out != "2000\nfile\n1" {
		t.Fatalf("%s, %v", out, err)
	}
	if out, err := in(t, two, "cat /mnt/fs/data/file"); err != nil || out != "text" {
		t.Errorf("the other container reads %q, %v", out, err)
	}
	if out, err := in(t, two, "head -c 20M /dev/zero >/mnt/fs/data/large"); err == nil || !strings.Contains(out, "No space left") {
		t.Errorf("20 MB in a volume of 16: %s, %v", out, err)
	}
	if out, err := in(t, one, "rm /mnt/fs/data/large && echo text >/mnt/fs/data/file"); err != nil {
		t.Errorf("deleting from a full volume: %s, %v", out, err)
	}

	// A larger plan counts at once.
	if err := d.Create(t.Context(), 40, 2000); errors.Is(err, syscall.EPERM) {
		t.Log("this machine lets nobody enlarge a file system that is in use")
	} else if err != nil {
		t.Error(err)
	} else if out, err := in(t, two, "head -c 20M /dev/zero >/mnt/fs/data/large && cat /mnt/fs/data/file"); err != nil || out != "text" {
		t.Errorf("20 MB in a volume of 40: %s, %v", out, err)
	}

	for _, c := range []*exec.Cmd{one, two} {
		_ = c.Process.Kill()
		_ = c.Wait()
	}
	for limit := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) { // the kernel unmounts a little later
		out, err := exec.CommandContext(t.Context(), "losetup", "--associated", filepath.Join(string(d), "volume.img")).Output()
		if err == nil && len(out) == 0 {
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("left: %s, %v", out, err)
		}
	}
}

func TestNoVolume(t *testing.T) {
	if err := Dir(t.TempDir()).Attach(t.Context(), os.Getpid(), "/mnt"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a volume that is not here: %v", err)
	}
}
