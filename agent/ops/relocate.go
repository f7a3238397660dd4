package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stackato/stackato/agent/local"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/wire/rpcerr"
)

// answerWithin is how long servers may take to stop, and to answer with their data at another place.
const answerWithin = 5 * time.Minute

// Relocate implements local.Backend. The former data are deleted when all servers answer with the copy.
func (b roles) Relocate(ctx context.Context, req local.RelocateRequest, p local.Progress) error {
	r, err := b.member()
	if err != nil {
		return err
	}
	if req.What != "services" {
		return rpcerr.New(rpcerr.NotFound, "%.40q cannot be moved", req.What).WithHint("kato relocate services PATH")
	}
	if !r.Host.Moving.TryLock() {
		return rpcerr.New(rpcerr.Conflict, "the data of services are being moved already")
	}
	defer r.Host.Moving.Unlock()
	move, err := r.Host.Servers.Relocate(req.Path)
	if err != nil {
		return err
	}
	a := r.Peers.Assignment()
	services := a.Self.Roles.Without(a.Self.Roles.Without(node.DataServices())) // those that the node has
	services = services.Without(a.Self.StoppedRoles)
	control := func(ctx context.Context, op local.ControlOp) error {
		if services == 0 {
			return nil
		}
		_, err := b.ControlRoles(ctx, local.RoleControl{Op: op, Names: services.Strings()}, p)
		return err
	}
	err = control(ctx, local.ControlStop)
	step := local.Steps(p)
	if err == nil {
		step("wait for the servers to stop")
		err = awaitServers(ctx, r.Host.Unused)
	}
	if err == nil {
		step(fmt.Sprintf("copy %d MB to %s", move.Bytes>>20, req.Path))
		err = move.Copy(ctx)
	}
	if err == nil {
		step("")
	}
	back, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err = errors.Join(err, control(back, local.ControlStart)); err != nil {
		return err
	}
	step("wait for the servers")
	if err := awaitServers(ctx, func(ctx context.Context) error { return answering(ctx, r, services) }); err != nil {
		return rpcerr.New(rpcerr.Unavailable, "the data are in %s now, but %w", req.Path, err).
			WithHint("%s", "see kato inspect services; the former data are still there, beside the directory of services or where it led to")
	}
	step("delete the former data")
	if err := move.Finish(); err != nil {
		return err
	}
	step("")
	return nil
}

// answering is nil if all servers of roles answer on this node.
func answering(ctx context.Context, r *Node, roles node.RoleSet) error {
	for server, err := range r.Host.Servers.Ask(ctx, r.Peers.Assignment().Self.Address, roles.Strings()...) {
		if err != nil {
			return fmt.Errorf("%s does not answer: %w", server, err)
		}
	}
	return nil
}

// awaitServers repeats a check until it is nil, and returns its last error if it never is.
func awaitServers(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	for {
		last := check(ctx)
		if last == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(time.Second):
		}
	}
}
