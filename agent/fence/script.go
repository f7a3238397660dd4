package fence

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/stackato/stackato/wire/dataservice"
)

// Script is a shell script that runs once, in a container without privileges that can write nowhere.
type Script struct {
	// Text goes to the shell's standard input, so it may hold secrets.
	Text  string
	Image string
	UID   int
	// Data is a directory of the node that it can read at dataservice.DataMount, "" for none.
	Data string
}

const scriptMemory = 384 << 20 // bytes

// Run runs the script until it exits or ctx is done, and removes its container. It fails unless the exit status is 0.
func (s Script) Run(ctx context.Context, e *Engine, stdout, stderr io.Writer) error {
	id, err := s.create(ctx, e)
	if err != nil {
		return e.explain("create a container", err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callWithin)
		defer cancel()
		_ = e.client.ContainerRemove(ctx, id, container.RemoveOptions{Force: true}) // Docker removes one that has exited
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := e.client.ContainerAttach(ctx, id, container.AttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true})
	if err != nil {
		return e.containerError("attach", err)
	}
	context.AfterFunc(ctx, stream.Close)
	exited, lost := e.client.ContainerWait(ctx, id, container.WaitConditionRemoved)
	err = e.client.ContainerStart(ctx, id, container.StartOptions{})
	if err == nil {
		_, err = io.WriteString(stream.Conn, s.Text+"\nexit\n")
	}
	if err == nil {
		_, err = stdcopy.StdCopy(stdout, stderr, stream.Reader)
	}
	if err != nil {
		cancel()
	}
	select { // in any case: the client's goroutine waits until its result is taken
	case failed := <-lost:
		return cmp.Or(err, failed)
	case exit := <-exited:
		if err == nil && exit.StatusCode != 0 {
			err = fmt.Errorf("exit status %d", exit.StatusCode)
		}
		return err
	}
}

func (s Script) create(ctx context.Context, e *Engine) (id string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callWithin)
	defer cancel()
	host := &container.HostConfig{
		AutoRemove: true, ReadonlyRootfs: true, CapDrop: []string{"ALL"}, SecurityOpt: []string{"no-new-privileges"},
		LogConfig: container.LogConfig{Type: "none"}, Resources: container.Resources{Memory: scriptMemory},
	}
	if s.Data != "" {
		host.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: s.Data, Target: dataservice.DataMount, ReadOnly: true}}
	}
	made, err := e.client.ContainerCreate(ctx, &container.Config{
		Image: s.Image, User: fmt.Sprintf("%d:%[1]d", s.UID), Entrypoint: []string{"/bin/sh", "-s"}, OpenStdin: true, StdinOnce: true,
	}, host, nil, nil, "")
	return made.ID, err
}
