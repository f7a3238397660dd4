package broker

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/wire/dataservice"
)

// Access lets developers reach their data from outside of the cluster. It changes nothing, so any controller can
// use it. Its errors are for the developer to read.
type Access struct{ broker *Broker }

// Access returns that of the broker's services.
func (b *Broker) Access() Access { return Access{b} }

// Dial connects to the server of a service instance; of a group, to the one that leads.
func (a Access) Dial(ctx context.Context, instance string) (conn net.Conn, err error) {
	row, _ := a.broker.State.Local().DataServerOf(instance)
	e, found := a.broker.engineOf(row.Service)
	if !found || e.Offering.Files {
		return nil, cf.ErrUnprocessable.With("This service has no server in the cluster. To reach what an app reaches, use: cf ssh APP -L")
	}
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	server, _, err := a.broker.leader(ctx, e, row)
	if err == nil {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(server.Host, strconv.Itoa(server.Port)))
	}
	if err != nil {
		return nil, cf.ErrServiceUnavailable.With("The server of the service does not answer: %v", err)
	}
	return conn, nil
}

// Download returns the last backup before a time, or the latest for "", as the engine's own tools wrote it.
func (a Access) Download(ctx context.Context, instance, at string) (io.ReadCloser, error) {
	b, v := a.broker, a.broker.State.Local()
	made, err := copyAt(v, instance, cmp.Or(at, latest))
	if err != nil {
		return nil, cf.ErrUnprocessable.With("Nothing to download: %v.", err)
	}
	backups, _ := v.Backups(instance)
	var c engine.Copy
	c.At, _ = time.Parse(time.RFC3339Nano, made) // copyAt wrote it
	if err := b.repository(backups, &c); err != nil {
		return nil, err
	}
	row, _ := v.DataServerOf(instance)
	e, _ := b.engineOf(row.Service)
	dump, err := b.Nodes.Download(ctx, cmp.Or(backups.Node, row.Node), dataservice.Download{
		ID: instance, Local: backups.Store == "", Image: b.Image(), Program: engine.Download, UID: e.userOfCopies(), Env: c.Env(),
	})
	if err != nil {
		return nil, cf.ErrServiceUnavailable.With("The backup cannot be read now: %v", err)
	}
	buffered := bufio.NewReader(dump)
	if _, err := buffered.Peek(1); err != nil { // later there is no way to tell the client why
		return nil, cf.ErrServiceUnavailable.With("The backup cannot be read now: %v", errors.Join(err, dump.Close()))
	}
	return struct {
		io.Reader
		io.Closer
	}{buffered, dump}, nil
}
