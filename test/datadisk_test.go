package test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stackato/stackato/test/cluster"
)

// disks is a machine without systemd for package/data-disk: real block devices
// that lie in files, and places to mount them at.
type disks struct {
	t    *testing.T
	dir  string // by-id links, files, mount points
	root string
}

func newDisks(t *testing.T) disks {
	t.Helper()
	cluster.Require(t)
	if out, err := exec.Command("losetup", "--find").CombinedOutput(); err != nil {
		t.Skipf("no loop devices here: %s", out)
	}
	d := disks{t: t, dir: t.TempDir()}
	d.root = filepath.Join(d.dir, "root")
	must(t, os.MkdirAll(filepath.Join(d.root, "var/lib/stackato"), 0o755))
	return d
}

// attach gives the machine a disk that lies in a file, made with the size if
// it is new, until the test ends.
func (d disks) attach(name string, mib int) (device string) {
	d.t.Helper()
	file := filepath.Join(d.dir, name)
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o600)
	must(d.t, err)
	must(d.t, f.Truncate(int64(mib)<<20))
	must(d.t, f.Close())
	device = strings.TrimSpace(d.shell(`losetup --find --show "$1"`, file))
	d.t.Cleanup(func() { d.shell(`losetup --detach "$1"`, device) })
	must(d.t, os.Symlink(device, filepath.Join(d.dir, "by-id-"+name)))
	return device
}

// shell runs a script that must succeed, and returns all it prints.
func (d disks) shell(script string, args ...string) string {
	d.t.Helper()
	out, err := exec.Command("sh", append([]string{"-euc", script, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// boot starts the machine: the script, then what is given, with mounts that
// end with it.
func (d disks) boot(ctx context.Context, then string) (string, error) {
	out, err := d.machine(ctx, then).CombinedOutput()
	return string(out), err
}

func (d disks) machine(ctx context.Context, then string) *exec.Cmd {
	script, err := filepath.Abs("../package/data-disk")
	must(d.t, err)
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "sh", "-euc", `"$0" && cd "$STACKATO_ROOT/var" && eval "$1"`, script, then)
	cmd.Env = append(os.Environ(), "STACKATO_ROOT="+d.root, "STACKATO_DISKS="+d.dir+"/by-id-*")
	return cmd
}

func (d disks) mustBoot(then string) string {
	d.t.Helper()
	out, err := d.boot(d.t.Context(), then)
	if err != nil {
		d.t.Fatalf("%v: %s", err, out)
	}
	return out
}

// TestDataDiskOutlivesTheMachine: a blank volume is formatted once; whatever
// machine it is attached to next finds its state there, also when it is full or
// has grown.
func TestDataDiskOutlivesTheMachine(t *testing.T) {
	d := newDisks(t)
	device := d.attach("vol", 64)
	if out := d.mustBoot("echo me >lib/stackato/node.json; echo rows >stackato/services/db"); !strings.Contains(out, "is blank: formatting") {
		t.Errorf("the first boot says:\n%s", out)
	}
	const same = "cat lib/stackato/node.json stackato/services/db; df --output=size -BM stackato | tail -n 1"
	out := d.mustBoot(same + "; dd if=/dev/zero of=stackato/services/much 2>/dev/null || true")
	if !strings.Contains(out, "me\nrows\n") || strings.Contains(out, "formatting") {
		t.Errorf("the second boot says:\n%s", out)
	}
	if out := d.mustBoot(same); !strings.Contains(out, "me\nrows\n") {
		t.Errorf("a full volume: the boot says:\n%s", out)
	}
	must(t, os.Truncate(filepath.Join(d.dir, "vol"), 256<<20))
	d.shell(`losetup --set-capacity "$1"`, device)
	out = d.mustBoot(same)
	var size int
	if _, err := fmt.Sscanf(out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:], "%dM", &size); err != nil || size < 200 || !strings.Contains(out, "me\nrows\n") {
		t.Errorf("%d MiB after the volume had grown to 256; the boot says:\n%s", size, out)
	}
}

// TestDataDiskIsNeverTaken: what holds anything is refused and stays as it was,
// to the last byte.
func TestDataDiskIsNeverTaken(t *testing.T) {
	for name, fill := range map[string]string{
		"ext4 of others":      `mkfs.ext4 -q -L other "$1"`,
		"ext4 without label":  `mkfs.ext4 -q "$1"`,
		"swap":                `mkswap "$1"`,
		"LUKS":                `printf 'LUKS\272\276\0\2' | dd of="$1" conv=notrunc`,
		"partition table":     `printf 'EFI PART\0\0\1\0\134\0\0\0' | dd of="$1" bs=512 seek=1 conv=notrunc`,
		"old partition table": `printf '\203\0\0\0\0\10\0\0\0\0\1\0' | dd of="$1" bs=1 seek=450 conv=notrunc; printf '\125\252' | dd of="$1" bs=1 seek=510 conv=notrunc`,
		"bytes at its start":  `head -c 100 /dev/urandom | dd of="$1" conv=notrunc`,
		"bytes in the middle": `dd if=/dev/urandom of="$1" bs=1M seek=30 count=3 conv=notrunc`,
		"a byte at its end":   `printf x | dd of="$1" bs=1 seek=$((64*1024*1024-1)) conv=notrunc`,
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			d.shell(fill+"; sync \"$1\"", d.attach("vol", 64))
			before := d.shell(`sha256sum <"$1"`, filepath.Join(d.dir, "vol"))
			out, err := d.boot(t.Context(), "true")
			if err == nil || !strings.Contains(out, "REFUSED") || !strings.Contains(out, "→") {
				t.Errorf("%v: the boot says:\n%s", err, out)
			}
			d.shell(`sync`)
			if after := d.shell(`sha256sum <"$1"`, filepath.Join(d.dir, "vol")); after != before {
				t.Error("the disk has changed")
			}
		})
	}
}

// TestDataDiskIsChosen: by its label among several; without one none is taken.
func TestDataDiskIsChosen(t *testing.T) {
	d := newDisks(t)
	first := d.attach("vol1", 64)
	second := d.attach("vol2", 64)
	if out, err := d.boot(t.Context(), "true"); err == nil || !strings.Contains(out, "only a single one") {
		t.Errorf("two blank disks: %v: the boot says:\n%s", err, out)
	}
	d.shell(`mkfs.ext4 -q -L stackato "$1"`, second)
	if out := d.mustBoot("findmnt -no SOURCE stackato"); !strings.Contains(out, second+"\n") {
		t.Errorf("%s has the label; the boot says:\n%s", second, out)
	}
	d.shell(`mkfs.ext4 -q -L stackato "$1"`, first)
	if out, err := d.boot(t.Context(), "true"); err == nil || !strings.Contains(out, "both have the label") {
		t.Errorf("two labels: %v: the boot says:\n%s", err, out)
	}
}

// TestDataDiskComesLate: the boot waits until the volume is attached.
func TestDataDiskComesLate(t *testing.T) {
	d := newDisks(t)
	cmd := d.machine(t.Context(), "true")
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	lines := bufio.NewScanner(out)
	if !lines.Scan() || !strings.Contains(lines.Text(), "waiting for a volume") {
		t.Errorf("without a volume the boot says %q", lines.Text())
	}
	d.attach("vol", 64)
	for lines.Scan() {
		t.Log(lines.Text())
	}
	must(t, cmd.Wait())
}

// TestDataDiskIsFinished: a disk that was being formatted when the power failed
// is formatted again; one that somebody else has used since is not.
func TestDataDiskIsFinished(t *testing.T) {
	d := newDisks(t)
	device := d.attach("vol", 64)
	const half = `head -c 100000 /dev/urandom | dd of="$1" conv=notrunc
		printf 'stackato: this disk is being formatted' | dd of="$1" bs=4096 seek=$((64*256-1)) conv=notrunc`
	d.shell(half, device)
	if out := d.mustBoot("echo me >lib/stackato/node.json"); !strings.Contains(out, "formatting it") {
		t.Errorf("the boot says:\n%s", out)
	}
	d.mustBoot("cat lib/stackato/node.json")
	d.shell(half+`; mkfs.ext4 -q "$1" 60M`, device)
	if out, err := d.boot(t.Context(), "true"); err == nil || !strings.Contains(out, "REFUSED") {
		t.Errorf("%v: the boot says:\n%s", err, out)
	}
}

// TestDataDiskOfBtrfs: a volume that an operator has formatted so is mounted, and grows.
func TestDataDiskOfBtrfs(t *testing.T) {
	d := newDisks(t)
	if exec.Command("sh", "-c", "grep -qw btrfs /proc/filesystems || modprobe btrfs").Run() != nil {
		t.Skip("this kernel has no btrfs")
	}
	d.shell(`mkfs.btrfs -q -L stackato --byte-count 256M "$1"`, d.attach("vol", 512))
	if out := d.mustBoot("df --output=fstype,size -BM stackato | xargs"); !strings.Contains(out, "btrfs 512M") {
		t.Errorf("the boot says:\n%s", out)
	}
}
