package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// freeBytes is the free space on the disk where a directory is, or would be created.
func freeBytes(dir string) (int64, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(dir, &disk)
	if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		return freeBytes(filepath.Dir(dir))
	}
	return int64(disk.Bavail) * disk.Bsize, err
}

func onBtrfs(dir string) bool {
	var disk unix.Statfs_t
	return unix.Statfs(dir, &disk) == nil && uint32(disk.Type) == unix.BTRFS_SUPER_MAGIC
}

func isSubvolume(dir string) bool {
	const rootInode = 256 // of every subvolume
	info, err := os.Stat(dir)
	return err == nil && info.Sys().(*syscall.Stat_t).Ino == rootInode && onBtrfs(dir)
}

func btrfs(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "btrfs", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("btrfs %s: %w: %.300s", strings.Join(args, " "), err, out)
	}
	return nil
}

// makeData creates the directory of a server's data in one that exists. On btrfs it is a subvolume, and has
// the limit unless that is 0. Doing it again changes only the limit.
func makeData(ctx context.Context, dir string, limitMB int) error {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && onBtrfs(filepath.Dir(dir)) {
		if err := btrfs(ctx, "subvolume", "create", dir); err != nil && !isSubvolume(dir) { // else another call was faster
			return err
		}
	}
	if limitMB == 0 || !isSubvolume(dir) {
		return os.MkdirAll(dir, 0o700)
	}
	if err := btrfs(ctx, "quota", "enable", dir); err != nil {
		return err
	}
	return btrfs(ctx, "qgroup", "limit", strconv.Itoa(limitMB)+"M", dir)
}

// removeData deletes it. In a subvolume at its limit, deleting file by file could fail.
func removeData(ctx context.Context, dir string) error {
	if isSubvolume(dir) {
		return btrfs(ctx, "subvolume", "delete", dir)
	}
	return os.RemoveAll(dir)
}

// DescribeDisk says for each role that has data on this node how much they take, and what limits them.
func DescribeDisk(d Servers, roles ...string) (lines []string) {
	for _, role := range roles {
		servers, limited, used := d.List(role), 0, int64(0)
		for _, s := range servers {
			if s.SizeMB > 0 {
				continue // a directory for apps: it has a limit of its own, and may be on a slow network file system
			}
			n, _ := size(d.data(s)) // as far as it can be read
			used += n
			if s.LimitMB > 0 && isSubvolume(d.data(s)) {
				limited++
			}
		}
		switch {
		case limited > 0:
			lines = append(lines, fmt.Sprintf("%s takes %d MB; %d of %d servers have a btrfs subvolume with a hard limit", role, used>>20, limited, len(servers)))
		case used > 0:
			lines = append(lines, fmt.Sprintf("%s takes %d MB; the disk sets no limit, sizes are measured every minute", role, used>>20))
		}
	}
	return lines
}
