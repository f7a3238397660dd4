package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gorilla/websocket"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

// echoData has a server that echoes, and a backup that breaks off.
type echoData struct{}

func (echoData) Dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	go io.Copy(far, far)
	return near, nil
}

func (echoData) Download(context.Context, string, string) (io.ReadCloser, error) {
	return io.NopCloser(io.MultiReader(strings.NewReader(strings.Repeat("row", 1<<16)), iotest.ErrReader(errors.New("the node is gone")))), nil
}

// serveData returns a world and the URL of its service instance, without a scheme.
func serveData(t *testing.T) (*world, string) {
	w := newWorld(t)
	w.api.Data = echoData{}
	if err := state.CreateServiceInstance.Do(t.Context(), w.store, cf.ServiceInstance{Resource: cf.Resource{GUID: "db"}, Name: "db", SpaceGUID: w.space}); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(w.api.Handler())
	t.Cleanup(server.Close)
	return w, server.Listener.Addr().String() + "/v3/service_instances/db"
}

func TestOnlyDevelopersReachData(t *testing.T) {
	w, _ := serveData(t)
	for _, path := range []string{"tunnel", "backups/download"} {
		for user, status := range map[string]int{"stranger": 404, "global-auditor": 403, "space_auditor": 403, "space_supporter": 403, "space_manager": 403} {
			w.as(user, "GET", "/v3/service_instances/db/"+path, nil).want(status)
		}
	}
}

// TestTunnels: they carry bytes, are events, are bounded for each user, and end with the server.
func TestTunnels(t *testing.T) {
	w, url := serveData(t)
	dial := func(user string, status int) *websocket.Conn {
		t.Helper()
		ws, answer, err := websocket.DefaultDialer.Dial("ws://"+url+"/tunnel", http.Header{"Authorization": {"bearer " + user}})
		if answer == nil || answer.StatusCode != status {
			t.Fatalf("%v, %v: want status %d", answer, err, status)
		}
		if ws != nil {
			t.Cleanup(func() { ws.Close() })
		}
		return ws
	}
	ws := dial("space_developer", http.StatusSwitchingProtocols)
	ws.WriteMessage(websocket.BinaryMessage, []byte("query"))
	if _, got, err := ws.ReadMessage(); string(got) != "query" {
		t.Errorf("the server answers %q, %v", got, err)
	}
	w.admin("GET", "/v3/audit_events?target_guids=db", nil).mustHave("type", "audit.service_instance.tunnel")

	for range maxStreamsOfUser - 1 {
		dial("space_developer", http.StatusSwitchingProtocols)
	}
	dial("space_developer", http.StatusServiceUnavailable)
	dial("admin", http.StatusSwitchingProtocols)

	w.api.EndWaits()
	if _, _, err := ws.ReadMessage(); err == nil {
		t.Error("a tunnel outlives the server")
	}
}

func TestBrokenDownloadIsNoticed(t *testing.T) {
	_, url := serveData(t)
	r, _ := http.NewRequest(http.MethodGet, "http://"+url+"/backups/download", nil)
	r.Header.Set("Authorization", "bearer space_developer")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("half a backup: %s, %v", answer.Status, err)
	}
}
