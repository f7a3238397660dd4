package host

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/rpc"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/rpcerr"
)

// maxDownloads bounds the backups that a node reads at once: the scheduler does not know of their memory.
const maxDownloads = 2

// downloads reads backups for developers.
type downloads struct {
	*Part
	places *semaphore.Weighted
}

func (d downloads) start(ctx context.Context, _ rpc.Caller, req *dataservice.Download, _ io.Reader) (*rpc.Empty, io.ReadCloser, error) {
	dir, err := d.Servers.path("backups", req.ID)
	if err != nil {
		return nil, nil, err
	}
	env, err := withMachineKeys(ctx, req.Env)
	if err != nil {
		return nil, nil, err
	}
	script := fence.Script{Text: exports(env) + req.Program, Image: req.Image, UID: req.UID}
	if req.Local {
		script.Data = filepath.Join(dir, "data")
	}
	if !d.places.TryAcquire(1) {
		return nil, nil, rpcerr.New(rpcerr.Exhausted, "its node is sending %d other backups; try again later", maxDownloads)
	}
	r, w := io.Pipe()
	go func() { // ends with the call, which closes r
		defer d.places.Release(1)
		engine := fence.NewEngine(d.DockerSocket)
		defer engine.Close()
		var stderr strings.Builder
		err := script.Run(ctx, engine, w, &stderr)
		if err != nil {
			err = fmt.Errorf("%w: %.500s", err, &stderr)
		}
		w.CloseWithError(err)
	}()
	return nil, r, nil
}
