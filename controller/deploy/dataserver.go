package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/nomad/api"

	"github.com/stackato/stackato/jobs"
)

// metaSpec is the metadata of a server's job that tells what it was made from.
const metaSpec = "spec"

// Servers are the servers of data services, and programs for their backups.
type Servers struct{ *Client }

// Run makes the job of a server, or replaces it by what it should be, which restarts the
// server. One that is as it should be is left alone, unless Nomad has given it up: its
// disk may be there again.
func (c Servers) Run(ctx context.Context, s jobs.DataServer) error {
	want, err := serverJob(s)
	if err != nil {
		return err
	}
	have, err := c.job(ctx, *want.ID)
	if err != nil {
		return err
	}
	index := uint64(0)
	if have != nil {
		if sameSpec(have, want) && (have.Stop == nil || !*have.Stop) && (have.Status == nil || *have.Status != "dead") {
			return nil
		}
		index = *have.JobModifyIndex
	}
	_, err = c.Register(ctx, want, index)
	return err
}

// serverJob is the job of a server, or of a program for backups, with what it was made from.
func serverJob(s jobs.DataServer) (*api.Job, error) {
	j := jobs.Server(s)
	text, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(text)
	j.Meta = map[string]string{metaSpec: hex.EncodeToString(sum[:8])}
	return j, nil
}

func sameSpec(a, b *api.Job) bool { return a.Meta[metaSpec] == b.Meta[metaSpec] }

// Once runs a program for backups and reports whether it has ended, and with which
// status. Asked again with the same s it tells of the same run. Another run of the same
// service instance is ended first.
func (c Servers) Once(ctx context.Context, s jobs.DataServer) (ended bool, status int, err error) {
	want, err := serverJob(s)
	if err != nil {
		return false, 0, err
	}
	have, err := c.job(ctx, *want.ID)
	if err != nil {
		return false, 0, err
	}
	if have != nil && !sameSpec(have, want) {
		if ended, err := c.End(ctx, s.GUID); !ended || err != nil {
			return false, 0, err
		}
		have = nil
	}
	all, err := c.Allocations(ctx, *want.ID)
	if err != nil {
		return false, 0, err
	}
	if have == nil {
		if slices.ContainsFunc(all, func(a Alloc) bool { return !a.Ended() }) {
			return false, 0, nil // of a run that was removed
		}
		_, err := c.Register(ctx, want, 0)
		return false, 0, err
	}
	for _, a := range all {
		switch {
		case a.State == AllocComplete:
			return true, 0, nil
		case a.Ended() && a.Reason != "":
			return true, 0, errors.New(a.Reason)
		case a.Ended():
			return true, max(a.ExitCode, 1), nil
		}
	}
	return false, 0, nil
}

// End ends a server and reports whether its container is over.
func (c Servers) End(ctx context.Context, guid string) (bool, error) {
	id := jobs.ServerID(guid)
	if err := c.Remove(ctx, id); err != nil {
		return false, err
	}
	all, err := c.Allocations(ctx, id)
	return err == nil && !slices.ContainsFunc(all, func(a Alloc) bool { return !a.Ended() }), err
}

// Container tells whether a server runs as it was last changed, and how often its program has ended since.
func (c Servers) Container(ctx context.Context, guid string) (runs bool, ends int, err error) {
	id := jobs.ServerID(guid)
	j, err := c.job(ctx, id)
	if err != nil || j == nil {
		return false, 0, err
	}
	all, err := c.Allocations(ctx, id)
	for _, a := range all {
		if a.Version == *j.Version {
			runs, ends = runs || a.State == AllocRunning, max(ends, a.Restarts)
		}
	}
	return runs, ends, err
}

// Why says why a server has no container, "" if it has one or nobody knows.
func (c Servers) Why(ctx context.Context, guid string) string {
	id := jobs.ServerID(guid)
	u, err := c.Unplaced(ctx, id)
	// While any server of a node is replaced, its old and new allocation have the same port, and Nomad places
	// nothing there. That passes when the old one has exited.
	if err == nil && u != nil && u.Full() && !strings.Contains(u.scarce(), "port collision") {
		return fmt.Sprintf("No node that has the role for this service has enough room: %s used up. "+
			"Choose a smaller plan, delete a service or an app, or ask an operator to give the role to another node.", u.scarce())
	}
	all, err := c.Allocations(ctx, id)
	if err != nil {
		return ""
	}
	for _, a := range all {
		if a.Reason != "" && !a.Stopping && (a.State == AllocPending || a.State == AllocFailed) {
			return "The container of the server cannot be started: " + a.Reason
		}
	}
	return ""
}
