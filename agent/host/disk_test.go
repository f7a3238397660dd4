package host

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/stackato/stackato/wire/dataservice"
)

// btrfsDisk mounts a new one until the test ends.
func btrfsDisk(t *testing.T) string {
	if os.Getenv("STACKATO_TEST_DOCKER") != "1" {
		t.Skip("mounts a disk: run make test")
	}
	if exec.Command("sh", "-c", "grep -qw btrfs /proc/filesystems || modprobe btrfs").Run() != nil {
		t.Skip("this kernel has no btrfs")
	}
	file, dir := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	if out, err := exec.Command("sh", "-ec", `truncate -s 512M "$0"; mkfs.btrfs -q "$0"; mount -o loop "$0" "$1"`, file, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

// TestLimitsOnBtrfs: servers that move to btrfs or begin there cannot write beyond their limit, and do not hinder each other.
func TestLimitsOnBtrfs(t *testing.T) {
	disk, ctx := btrfsDisk(t), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := Servers(filepath.Join(t.TempDir(), "services"))
	write := func(s dataservice.Server, mb int) error {
		return os.WriteFile(filepath.Join(d.data(s), fmt.Sprint(mb)), bytes.Repeat([]byte("x"), mb<<20), 0o600)
	}
	says := func(want string) {
		t.Helper()
		if got := DescribeDisk(d, "redis", "mysql"); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	moved, fresh := dataservice.Server{ID: "a", Role: "redis", LimitMB: 16}, dataservice.Server{ID: "b", Role: "redis", LimitMB: 16}
	must(errors.Join(d.Put(ctx, moved), write(moved, 2)))
	says("redis takes 2 MB; the disk sets no limit")
	r, err := d.Relocate(disk)
	must(err)
	must(errors.Join(r.Copy(ctx), r.Finish(), d.Put(ctx, fresh)))
	says("redis takes 2 MB; 2 of 2 servers have a btrfs subvolume")

	for _, s := range []dataservice.Server{moved, fresh} {
		must(write(s, 4))
		if err := write(s, 32); !errors.Is(err, unix.EDQUOT) {
			t.Errorf("server %s writes beyond its limit: %v", s.ID, err)
		}
		must(d.Put(ctx, s)) // a full one is kept as any other
	}
	moved.LimitMB = 64
	must(errors.Join(d.Put(ctx, moved), write(moved, 32)))
	must(d.Remove(ctx, dataservice.Removal{ID: fresh.ID, Role: fresh.Role}))
	says("1 of 1 servers")
}

// TestRelocateLeavesOtherDisks: what is mounted below the data, such as a network file system, is not moved.
func TestRelocateLeavesOtherDisks(t *testing.T) {
	_, err := Servers(filepath.Dir(btrfsDisk(t))).Relocate(filepath.Join(os.TempDir(), t.Name()))
	os.Remove(filepath.Join(os.TempDir(), t.Name()))
	if !strings.Contains(fmt.Sprint(err), "another file system is mounted") {
		t.Errorf("%v, want a refusal", err)
	}
}
