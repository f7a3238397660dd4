package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/wire/rpcerr"
)

// Relocation moves the data of a node's services to another directory, which a symbolic link at the old place leads to.
type Relocation struct {
	link     string
	from, to string // without symbolic links
	// Bytes is how much is to be copied.
	Bytes int64
}

// Relocate looks whether the data can be moved to a directory. The servers may run on.
func (d Servers) Relocate(to string) (*Relocation, error) {
	if !filepath.IsAbs(to) {
		return nil, rpcerr.New(rpcerr.Invalid, "%.200q is not an absolute path", to)
	}
	for _, dir := range []string{string(d), to} {
		if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // containers look into it as users of their own
			return nil, err
		}
	}
	from, err1 := filepath.EvalSymlinks(string(d))
	to, err2 := filepath.EvalSymlinks(to)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if strings.HasPrefix(from+"/", to+"/") || strings.HasPrefix(to+"/", from+"/") {
		return nil, rpcerr.New(rpcerr.Precondition, "the data are in %s already", from)
	}
	if mounts, _ := os.ReadFile("/proc/self/mounts"); strings.Contains(string(mounts), " "+from+"/") {
		return nil, rpcerr.New(rpcerr.Precondition, "another file system is mounted below %s, and its files would be deleted", from).
			WithHint("unmount it (findmnt shows it), run this again, and mount it at the same path afterwards")
	}
	there, err := contents(to)
	if err != nil {
		return nil, err
	}
	if len(there) > 0 {
		return nil, rpcerr.New(rpcerr.Precondition, "%s is not empty", to).WithHint("name a directory that is empty, or does not exist")
	}
	r := &Relocation{link: string(d), from: from, to: to}
	if r.Bytes, err = size(from); err != nil {
		return nil, err
	}
	free, err := freeBytes(to)
	if err != nil {
		return nil, err
	}
	if free < r.Bytes+r.Bytes/50 {
		return nil, rpcerr.New(rpcerr.Exhausted, "the data take %d MB, and %s has room for %d MB", r.Bytes>>20, to, free>>20)
	}
	return r, d.attached()
}

// contents lists a directory, without what each new file system has.
func contents(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	var out []string
	for _, e := range entries {
		if e.Name() != "lost+found" {
			out = append(out, filepath.Join(dir, e.Name()))
		}
	}
	return out, err
}

// size is the room that a directory takes.
func size(dir string) (n int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // servers run
		} else if err != nil {
			return err
		}
		if info, err := e.Info(); err == nil {
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return n, err
}

// attached refuses while apps of this node use directories of the role filesystem: they would go on with the old ones.
func (d Servers) attached() error {
	mounts, _ := filepath.Glob("/proc/[0-9]*/mountinfo") // the patterns are ours
	loops, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	volumes := d.List("filesystem")
	for _, name := range slices.Concat(loops, mounts) {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // the process has ended
		}
		for _, v := range volumes {
			if strings.Contains(string(text), "/filesystem/"+v.ID+"/data/") {
				return rpcerr.New(rpcerr.Precondition, "apps on this node use directories of the service filesystem").
					WithHint("move the apps away (kato node retire) or stop them (cf stop), and run this again")
			}
		}
	}
	return nil
}

// Unused is nil when no container uses the data. Stopping a role only asks the Primary to end its servers.
func (p *Part) Unused(ctx context.Context) error {
	if len(p.Servers.List("*")) == 0 {
		return nil // this node may have no Docker
	}
	engine := fence.NewEngine(p.DockerSocket)
	defer engine.Close()
	running, err := fence.Servers{Engine: engine, Dir: string(p.Servers)}.Running(ctx)
	if len(running) > 0 {
		return rpcerr.New(rpcerr.Precondition, "%d servers or backups still run, so nothing was moved", len(running)).
			WithHint("docker ps --filter label=stackato.kind=server shows them; try again when backups are over")
	}
	return cmp.Or(err, p.Servers.attached())
}

// Copy copies the data, whose servers must have ended, and has the copy take their place.
func (r *Relocation) Copy(ctx context.Context) error {
	for _, s := range Servers(r.from).List("*") { // on btrfs cp would make plain directories
		data := Servers(r.to).data(s)
		if _, err := os.Stat(Servers(r.from).data(s)); err != nil {
			continue // missing data must not look like empty ones
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(data), 0o700), makeData(ctx, data, s.LimitMB)); err != nil {
			return errors.Join(err, empty(r.to))
		}
	}
	out, err := exec.CommandContext(ctx, "cp", "--archive", "--sparse=always", "--no-target-directory", r.from, r.to).CombinedOutput()
	if err == nil {
		out, err = exec.CommandContext(ctx, "sync", "--file-system", r.to).CombinedOutput()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("copy to %s: %w: %.500s", r.to, err, out), empty(r.to))
	}
	if err := r.exchange(r.to); err != nil {
		return errors.Join(err, empty(r.to))
	}
	return nil
}

// aside is the name that is exchanged with that of the data.
func (r *Relocation) aside() string { return r.link + ".former" }

// exchange has the data's place lead to a directory. What was there gets the name aside.
func (r *Relocation) exchange(to string) error {
	if err := os.Remove(r.aside()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Symlink(to, r.aside()); err != nil {
		return err
	}
	err := unix.Renameat2(unix.AT_FDCWD, r.aside(), unix.AT_FDCWD, r.link, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.EBUSY) {
		err = rpcerr.New(rpcerr.Precondition, "%s is a disk of its own", r.link).
			WithHint("copy its files to the other disk yourself, while the roles are stopped, and mount that one there")
	}
	if err != nil {
		return errors.Join(err, os.Remove(r.aside()))
	}
	return nil
}

// Finish deletes the data at the old place.
func (r *Relocation) Finish() error {
	info, err := os.Lstat(r.aside())
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink == 0 {
		return os.RemoveAll(r.aside())
	}
	return errors.Join(empty(r.from), os.Remove(r.aside()))
}

// empty deletes what is in a directory, which may be the root of a disk.
func empty(dir string) error {
	list, err := contents(dir)
	for _, path := range list {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
