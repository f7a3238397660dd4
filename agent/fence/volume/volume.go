// Package volume keeps directories that apps share: each with a limit that nobody gets over, and attached to the containers of
// those who are bound to it.
//
// On a disk of the node a volume is a file with a file system of its own. On a network file system, which several nodes have
// mounted, it is a plain directory: MooseFS gets a quota for it, and on others limits are the business of whoever serves them.
// On a machine without loop devices it is a plain directory, too.
//
// Nothing is mounted on the node itself. A container that begins gets the volume as a mount of its own, which ends with it.
package volume

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Dir is the directory of a volume on the node.
type Dir string

func (d Dir) image() string { return filepath.Join(string(d), "volume.img") }
func (d Dir) files() string { return filepath.Join(string(d), "files") }

// commandWithin bounds mkfs and losetup.
const commandWithin = time.Minute

// creating is held by Create. Two calls for one volume would format the same file, or replace a volume that is in use.
var creating sync.Mutex

// Create makes the volume in its directory, which exists, for files of a user. For one that is there it only raises the limit.
func (d Dir) Create(ctx context.Context, sizeMB, uid int) error {
	creating.Lock()
	defer creating.Unlock()
	size := int64(sizeMB) << 20
	info, err := os.Stat(d.image())
	if err == nil {
		if info.Size() < size {
			err = os.Truncate(d.image(), size)
		}
		return errors.Join(err, d.grow(ctx))
	}
	shared, sharedErr := plain(string(d))
	if sharedErr != nil || !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, sharedErr)
	}
	if shared {
		return errors.Join(os.MkdirAll(d.files(), 0o700), os.Chown(d.files(), uid, uid), d.setQuota(ctx, size))
	}
	fresh := d.image() + ".new"
	f, err := os.OpenFile(fresh, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(size), f.Close()); err != nil {
		return err
	}
	if err := run(ctx, "mkfs.ext4", "-q", "-m", "0", "-E", fmt.Sprintf("root_owner=%d:%d", uid, uid), fresh); err != nil {
		return err
	}
	return os.Rename(fresh, d.image())
}

// setQuota limits a plain directory if it is on MooseFS.
func (d Dir) setQuota(ctx context.Context, bytes int64) error {
	if run(ctx, "mfsgetquota", d.files()) != nil {
		return nil //nolint:nilerr // another file system
	}
	if err := run(ctx, "mfssetquota", "-L", strconv.FormatInt(bytes, 10), d.files()); err != nil {
		return fmt.Errorf("%w; does the line in mfsexports.cfg have the option admin?", err)
	}
	return nil
}

// plain reports whether a volume has to be a directory: other machines may have the same files, or this one has
// no loop devices, as a container that plays a node.
func plain(path string) (bool, error) {
	if devices, err := filepath.Glob("/dev/loop[0-9]*"); len(devices) == 0 {
		return true, err
	}
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return false, fmt.Errorf("file system of %s: %w", path, err)
	}
	switch uint32(s.Type) {
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC:
		return true, nil
	}
	return false, nil
}

func run(ctx context.Context, name string, args ...string) error {
	_, err := output(ctx, name, args...)
	return err
}

func output(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandWithin)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return strings.TrimSpace(string(out)), nil
}

// loops is held while a loop device is found and used: two of one file would destroy it.
var loops sync.Mutex

// open returns the volume as a mount that is nowhere yet.
func (d Dir) open(ctx context.Context) (int, error) {
	if _, err := os.Stat(d.image()); errors.Is(err, fs.ErrNotExist) {
		fd, err := unix.OpenTree(unix.AT_FDCWD, d.files(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		if err != nil {
			return -1, fmt.Errorf("%s is not on this node: %w", d, err)
		}
		safe := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV}
		if err := unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &safe); err != nil {
			return -1, errors.Join(err, unix.Close(fd))
		}
		return fd, nil
	}
	loops.Lock()
	defer loops.Unlock()
	device, err := output(ctx, "losetup", "--find", "--show", "--nooverlap", d.image())
	if err != nil {
		return -1, err
	}
	err = run(ctx, "losetup", "--set-capacity", device) // the file may have grown
	fd := -1
	if err == nil {
		fd, err = mount(device)
	}
	// The device goes with the last mount of it.
	return fd, errors.Join(err, run(ctx, "losetup", "--detach", device))
}

func mount(device string) (int, error) {
	f, err := unix.Fsopen("ext4", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("fsopen: %w", err)
	}
	defer unix.Close(f)
	if err := errors.Join(unix.FsconfigSetString(f, "source", device), unix.FsconfigSetFlag(f, "discard"), unix.FsconfigCreate(f)); err != nil {
		return -1, fmt.Errorf("mount %s: %w", device, err)
	}
	fd, err := unix.Fsmount(f, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV)
	if err != nil {
		return -1, fmt.Errorf("fsmount: %w", err)
	}
	_ = unix.Unlinkat(fd, "lost+found", unix.AT_REMOVEDIR) // apps expect an empty directory; fsck makes it when it needs one
	return fd, nil
}

// Of linux/ext4.h: where an image says how many blocks it has and how large they are, and EXT4_IOC_RESIZE_FS.
const (
	superblock  = 1024
	blocksAt    = 4
	blockSizeAt = 24 // 1024 bytes, shifted by that
	resizeFS    = 0x40086610
)

// grow makes the file system as large as its file, also while apps use it.
func (d Dir) grow(ctx context.Context) error {
	f, err := os.Open(d.image())
	if err != nil {
		return err
	}
	defer f.Close()
	head := make([]byte, 32)
	info, err := f.Stat()
	if _, readErr := f.ReadAt(head, superblock); err != nil || readErr != nil {
		return errors.Join(err, readErr)
	}
	blocks := uint64(info.Size()) >> (10 + binary.LittleEndian.Uint32(head[blockSizeAt:]))
	if uint64(binary.LittleEndian.Uint32(head[blocksAt:])) >= blocks {
		return nil
	}
	fd, err := d.open(ctx)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	dir, err := unix.Openat(fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(dir), resizeFS, uintptr(unsafe.Pointer(&blocks))); errno != 0 {
		return fmt.Errorf("enlarge %s: %w", d.image(), errno)
	}
	return nil
}

// Attach mounts the volume in the mount namespace of a process. A target that is a mount already stays as it is.
func (d Dir) Attach(ctx context.Context, pid int, target string) error {
	fd, err := d.open(ctx)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return inside(pid, func() error {
		if err := os.MkdirAll(target, 0o755); err != nil { //nolint:gosec // apps look into it
			return err
		}
		var is, above unix.Stat_t
		if err := errors.Join(unix.Lstat(target, &is), unix.Lstat(filepath.Dir(target), &above)); err != nil {
			return err
		}
		if is.Dev != above.Dev {
			return nil
		}
		return os.NewSyscallError("move_mount", unix.MoveMount(fd, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH))
	})
}

// inside calls do where a process has its files.
func inside(pid int, do func() error) error {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	done := make(chan error, 1)
	var visit func()
	visit = func() {
		runtime.LockOSThread() // for good: the thread ends with this goroutine
		if unix.Gettid() == unix.Getpid() {
			// But for the first thread, which would stay there and keep the container's mounts. It is held while another one goes.
			defer runtime.UnlockOSThread()
			other := make(chan struct{})
			go func() { defer close(other); visit() }()
			<-other
			return
		}
		err := os.NewSyscallError("unshare", unix.Unshare(unix.CLONE_FS))
		if err == nil {
			err = os.NewSyscallError("setns", unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS))
		}
		if err == nil {
			err = do()
		}
		done <- err
	}
	go visit()
	return <-done
}
