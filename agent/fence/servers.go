package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"

	"github.com/stackato/stackato/agent/fence/volume"
	"github.com/stackato/stackato/wire/instance"
)

// labelReach are the servers, as address:port with commas between, that another one uses.
const labelReach = "stackato.reach"

// labelVolume names a directory of the role filesystem, which is attached there.
const (
	labelVolume = "stackato.volume"
	volumeMount = "/tmp/volume"
)

// serverGrace is how long a server of a data service may take to end.
const serverGrace = 30 * time.Second

// Servers are the containers of data services whose data are below Dir.
type Servers struct {
	Engine *Engine
	Dir    string
}

func (s Servers) list(ctx context.Context, all bool) ([]container.Summary, error) {
	ctx, cancel := context.WithTimeout(ctx, callWithin)
	defer cancel()
	list, err := s.Engine.client.ContainerList(ctx, container.ListOptions{
		All: all, Filters: filters.NewArgs(filters.Arg("label", labelKind+"="+instance.KindServer)),
	})
	if err != nil {
		return nil, s.Engine.explain("list containers", err)
	}
	return slices.DeleteFunc(list, func(c container.Summary) bool {
		return !slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return strings.HasPrefix(m.Source, s.Dir+"/") })
	}), nil
}

// Exit is the end of a server's container.
type Exit struct {
	Role, ID  string // of the server
	container string
}

// Watch reports the containers that start and exit, until ctx is done or Docker breaks off.
func (s Servers) Watch(ctx context.Context, started func(), exited func(Exit)) error {
	messages, errs := s.Engine.client.Events(ctx, events.ListOptions{Filters: filters.NewArgs(
		filters.Arg("type", "container"), filters.Arg("label", labelKind+"="+instance.KindServer),
		filters.Arg("event", "start"), filters.Arg("event", "die"),
	)})
	for {
		select {
		case m := <-messages:
			if m.Action == events.ActionStart {
				started()
			} else {
				exited(Exit{m.Actor.Attributes[labelType], m.Actor.Attributes[labelProcess], m.Actor.ID})
			}
		case err := <-errs:
			return err
		}
	}
}

// StillDown reports whether the server surely has no new container. Docker lists the old one as running for a moment after its exit.
func (s Servers) StillDown(ctx context.Context, e Exit) bool {
	list, err := s.list(ctx, false)
	return err == nil && !slices.ContainsFunc(list, func(c container.Summary) bool {
		return c.Labels[labelProcess] == e.ID && c.ID != e.container
	})
}

// Running returns the IDs of the servers whose containers run, and of the service instances that are backed up or restored.
func (s Servers) Running(ctx context.Context) (ids []string, err error) {
	list, err := s.list(ctx, false)
	for _, c := range list {
		ids = append(ids, c.Labels[labelProcess])
	}
	return ids, err
}

// End ends and removes them. Nomad's client must have ended.
func (s Servers) End(ctx context.Context) error {
	list, err := s.list(ctx, true)
	if err != nil {
		return err
	}
	for _, c := range list {
		if err := s.Engine.stop(ctx, c.ID, serverGrace); err != nil && !errors.Is(err, errGone) {
			return err
		}
		if err := s.Engine.client.ContainerRemove(ctx, c.ID, container.RemoveOptions{Force: true}); err != nil && !errdefs.IsNotFound(err) {
			return s.Engine.containerError("remove", err)
		}
	}
	return nil
}

// Serve gives those that want a directory theirs, but for the ones that have it by attached, and returns which
// servers use which others.
func (s Servers) Serve(ctx context.Context, attached map[string]bool) ([]Admission, error) {
	list, err := s.list(ctx, false) // nothing on an error
	if err == nil {
		maps.DeleteFunc(attached, func(id string, _ bool) bool {
			return !slices.ContainsFunc(list, func(c container.Summary) bool { return c.ID == id })
		})
	}
	var out []Admission
	for _, c := range list {
		if id := c.Labels[labelVolume]; id != "" && !attached[c.ID] {
			failed := s.attach(ctx, c.ID, id)
			attached[c.ID] = failed == nil
			err = errors.Join(err, failed)
		}
		if c.Labels[labelReach] == "" || c.NetworkSettings == nil {
			continue
		}
		for _, network := range c.NetworkSettings.Networks {
			out = append(out, admitted(Container{IP: network.IPAddress}, strings.Split(c.Labels[labelReach], ","))...)
		}
	}
	slices.SortFunc(out, func(a, b Admission) int {
		return cmp.Or(a.Container.Compare(b.Container), a.Server.Compare(b.Server))
	})
	return out, err
}

// attach gives a program that backs up a directory, or restores it, that directory.
func (s Servers) attach(ctx context.Context, container, id string) error {
	_, pid, err := s.Engine.layer(ctx, container)
	if err == nil {
		err = isIn(pid, container)
	}
	if err == nil && !filepath.IsLocal(id) {
		err = fmt.Errorf("there is no directory %q", id)
	}
	if err != nil {
		return err
	}
	return volume.Dir(filepath.Join(s.Dir, "filesystem", id, "data")).Attach(ctx, pid, volumeMount)
}
