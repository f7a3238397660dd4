package api

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/wire/tunnel"
)

// DataServices gives access to instances of the cluster's own data services. A *cf.Error is shown to the user.
type DataServices interface {
	// Dial connects to the server of a service instance.
	Dial(ctx context.Context, instance string) (net.Conn, error)
	// Download returns the last backup before a time, or the latest for "". Reading fails unless all of it arrives.
	Download(ctx context.Context, instance, at string) (io.ReadCloser, error)
}

// Bounds of tunnels and downloads together, on one controller.
const (
	maxStreams       = 500
	maxStreamsOfUser = 50
	streamLife       = 12 * time.Hour
)

// streams counts the open tunnels and downloads.
type streams struct {
	mu     sync.Mutex
	all    int
	byUser map[string]int
}

// add changes the count of a user, unless that would exceed a bound.
func (s *streams) add(user string, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all+n > maxStreams || s.byUser[user]+n > maxStreamsOfUser {
		return false
	}
	s.all += n
	if s.byUser[user] += n; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
	return true
}

// beginStream records an event and counts a tunnel or download until the request ends. The context also ends when the
// server shuts down.
func (r *request) beginStream(event string, i cf.ServiceInstance) (context.Context, error) {
	if r.api.Data == nil {
		return nil, cf.ErrUnknownRequest
	}
	user := r.actor().GUID
	if !r.api.streams.add(user, 1) {
		return nil, cf.ErrServiceUnavailable.With("Too many tunnels and downloads are open. Close some and try again.")
	}
	ctx, cancel := context.WithTimeout(r.api.stopping, streamLife)
	context.AfterFunc(r.Context(), func() { cancel(); r.api.streams.add(user, -1) })
	target := cf.EventParty{GUID: i.GUID, Type: "service_instance", Name: i.Name}
	return ctx, state.RecordEvent.Do(r.Context(), r.store(), r.event("audit.service_instance."+event, target, i.SpaceGUID, map[string]any{}))
}

// tunnelToService carries one connection. The server still asks for credentials, and TLS is between it and the client.
func tunnelToService(r *request, i cf.ServiceInstance) (response, error) {
	if !websocket.IsWebSocketUpgrade(r.Request) {
		return response{}, cf.ErrBadRequest.With("This is a WebSocket. Use: stackato tunnel %s", i.Name)
	}
	ctx, err := r.beginStream("tunnel", i)
	if err != nil {
		return response{}, err
	}
	server, err := r.api.Data.Dial(ctx, i.GUID)
	if err != nil {
		return response{}, err
	}
	return response{raw: func(w http.ResponseWriter) error {
		defer server.Close()
		upgrader := websocket.Upgrader{HandshakeTimeout: 10 * time.Second}
		if client, err := upgrader.Upgrade(w, r.Request, nil); err == nil { // else it has answered
			tunnel.Join(ctx, client, server)
		}
		return nil
	}}, nil
}

func downloadBackup(r *request, i cf.ServiceInstance) (response, error) {
	ctx, err := r.beginStream("backup_download", i)
	if err != nil {
		return response{}, err
	}
	dump, err := r.api.Data.Download(ctx, i.GUID, r.query.Get("at"))
	if err != nil {
		return response{}, err
	}
	return response{raw: func(w http.ResponseWriter) error {
		defer dump.Close()
		w.Header().Set("Content-Type", "application/octet-stream")
		_, err := io.Copy(w, dump)
		return err
	}}, nil
}
