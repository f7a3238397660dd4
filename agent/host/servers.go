package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/stackato/stackato/agent/discover"
	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/fence/volume"
	"github.com/stackato/stackato/agent/platform"
	"github.com/stackato/stackato/agent/rpc"
	"github.com/stackato/stackato/internal/atomicfile"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/rpcerr"
)

// Servers is the directory of data services on this node. ROLE/ID/data holds what a
// server keeps, ROLE/ID/config what its container is started with, in plain text:
// who can read it could read the data beside it, too. Neither the agent nor a
// controller is needed to start a server again.
type Servers string

// Serve registers what a node does for the servers that the Primary places on it.
func Serve(s rpc.Registrar, p *Part) {
	dir := p.Servers
	rpc.HandleRaw(s, platform.MethodDownload, downloads{p, semaphore.NewWeighted(maxDownloads)}.start)
	rpc.Handle(s, platform.MethodPutServer, func(ctx context.Context, _ rpc.Caller, req *dataservice.Server) (*rpc.Empty, error) {
		err := dir.Put(ctx, *req)
		if err == nil && req.SizeMB > 0 {
			err = volume.Dir(dir.data(*req)).Create(ctx, req.SizeMB, req.UID)
		}
		return &rpc.Empty{}, err
	})
	rpc.Handle(s, platform.MethodRemoveServer, func(ctx context.Context, _ rpc.Caller, req *dataservice.Removal) (*rpc.Empty, error) {
		return &rpc.Empty{}, dir.Remove(ctx, *req)
	})
	rpc.Handle(s, platform.MethodRoom, func(_ context.Context, _ rpc.Caller, req *dataservice.RoomRequest) (*dataservice.Room, error) {
		free, err := freeBytes(filepath.Join(string(dir), filepath.Base(req.Role))) // a role may have a disk of its own
		return &dataservice.Room{FreeMB: int(free >> 20)}, err
	})
}

var pathPart = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,63}$`)

func (d Servers) path(role, id string) (string, error) {
	if !pathPart.MatchString(role) || !pathPart.MatchString(id) {
		return "", rpcerr.New(rpcerr.Invalid, "a server cannot be called %.80q", role+"/"+id)
	}
	return filepath.Join(string(d), role, id), nil
}

func (d Servers) data(s dataservice.Server) string {
	return filepath.Join(string(d), s.Role, s.ID, "data")
}

// Put makes the directories of a server and writes its environment, which counts
// from its next start on. Doing it again changes nothing.
func (d Servers) Put(ctx context.Context, s dataservice.Server) error {
	dir, err := d.path(s.Role, s.ID)
	if err != nil {
		return err
	}
	if s.Env, err = withMachineKeys(ctx, s.Env); err != nil {
		return err
	}
	data, config := filepath.Join(dir, "data"), filepath.Join(dir, "config")
	if _, err := os.Stat(data); errors.Is(err, fs.ErrNotExist) && s.HasData {
		return rpcerr.New(rpcerr.Precondition, "the data of %s %s are not in %s", s.Role, s.ID, data).
			WithHint("mount the disk that holds them, or restore a backup there; nothing is started without them")
	}
	// Containers look into it as users of their own.
	for _, path := range []string{string(d), filepath.Dir(dir), dir} {
		if err := os.MkdirAll(path, 0o755); err != nil { //nolint:gosec // see above
			return err
		}
	}
	if err := makeData(ctx, data, s.LimitMB); err != nil {
		return err
	}
	for _, path := range []string{data, config} {
		if err := errors.Join(os.MkdirAll(path, 0o700), os.Chmod(path, 0o700), os.Chown(path, s.UID, s.UID)); err != nil {
			return fmt.Errorf("directory of %s: %w", s.Role, err)
		}
	}
	file := filepath.Join(config, filepath.Base(dataservice.EnvFile))
	if old, err := os.ReadFile(file); err != nil || string(old) != exports(s.Env) {
		if err := atomicfile.Write(file, []byte(exports(s.Env)), 0o400); err != nil {
			return err
		}
	}
	if err := os.Chown(file, s.UID, s.UID); err != nil {
		return err
	}
	s.Env = nil
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if old, err := os.ReadFile(filepath.Join(dir, recordFile)); err == nil && string(old) == string(text) {
		return nil
	}
	return atomicfile.Write(filepath.Join(dir, recordFile), text, 0o644)
}

// recordFile says which server's directory it is in.
const recordFile = "server.json"

// List returns the servers of a role that are kept here, without their environment.
func (d Servers) List(role string) []dataservice.Server {
	files, _ := filepath.Glob(filepath.Join(string(d), role, "*", recordFile)) // the pattern is ours
	var out []dataservice.Server
	for _, name := range files {
		text, err := os.ReadFile(name)
		var s dataservice.Server
		if err == nil && json.Unmarshal(text, &s) == nil {
			out = append(out, s)
		}
	}
	return out
}

// withMachineKeys replaces [dataservice.MachineKeys] in an environment.
func withMachineKeys(ctx context.Context, env []string) ([]string, error) {
	i := slices.Index(env, dataservice.MachineKeys)
	if i < 0 {
		return env, nil
	}
	keys, err := discover.Keys(ctx)
	if err != nil {
		return nil, fmt.Errorf("this node has no credentials for the bucket of backups, and cloud/blobs_key is not set: %w", err)
	}
	return slices.Concat(env[:i], keys, env[i+1:]), nil
}

// exports writes an environment for a shell to read.
func exports(env []string) string {
	var out strings.Builder
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		fmt.Fprintf(&out, "export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`))
	}
	return out.String()
}

// variables looks up values without quotes in the environment of a server; "" if there is none.
func (d Servers) variables(role, id string) func(name string) string {
	var text []byte
	if dir, err := d.path(role, id); err == nil {
		text, _ = os.ReadFile(filepath.Join(dir, "config", filepath.Base(dataservice.EnvFile)))
	}
	return func(name string) string {
		_, rest, _ := strings.Cut(string(text), "export "+name+"='")
		value, _, _ := strings.Cut(rest, "'")
		return value
	}
}

// end removes the containers of servers that Nomad has left running; their data stay.
func (d Servers) end(ctx context.Context, dockerSocket string) error {
	if _, err := os.Stat(string(d)); err != nil {
		return nil // none was ever here
	}
	engine := fence.NewEngine(dockerSocket)
	defer engine.Close()
	return fence.Servers{Engine: engine, Dir: string(d)}.End(ctx)
}

// Remove deletes a server's data. Its container must have ended.
func (d Servers) Remove(ctx context.Context, r dataservice.Removal) error {
	dir, err := d.path(r.Role, r.ID)
	if err != nil {
		return err
	}
	return errors.Join(removeData(ctx, filepath.Join(dir, "data")), os.RemoveAll(dir))
}
