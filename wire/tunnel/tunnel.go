// Package tunnel carries a TCP connection in the binary messages of a WebSocket, which proxies and load balancers pass on.
package tunnel

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/gorilla/websocket"
)

const (
	// pingEvery keeps load balancers from closing a tunnel that is idle.
	pingEvery = 20 * time.Second
	// silence is how long the other side may send nothing at all before it counts as gone.
	silence = 3 * pingEvery
	// maxMessage bounds a message, in bytes.
	maxMessage = 64 << 10
)

// Join copies in both directions until either side closes or ctx is done. Then it closes both.
func Join(ctx context.Context, ws *websocket.Conn, conn net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var copying sync.WaitGroup
	defer copying.Wait()
	defer ws.Close()
	defer conn.Close()
	copying.Go(func() { defer cancel(); receive(ws, conn) })
	copying.Go(func() { defer cancel(); _, _ = io.Copy(sender{ws}, conn) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pingEvery):
			_ = ws.WriteControl(websocket.PingMessage, nil, time.Now().Add(pingEvery)) // if it fails, so does copying
		}
	}
}

func receive(ws *websocket.Conn, to io.Writer) {
	alive := func(string) error { return ws.SetReadDeadline(time.Now().Add(silence)) }
	ws.SetPingHandler(alive)
	ws.SetReadLimit(maxMessage)
	for alive("") == nil {
		_, message, err := ws.ReadMessage() // whole: the deadline must not run while a slow reader is waited for
		if err == nil {
			_, err = to.Write(message)
		}
		if err != nil {
			return
		}
	}
}

type sender struct{ ws *websocket.Conn }

func (s sender) Write(b []byte) (int, error) {
	return len(b), s.ws.WriteMessage(websocket.BinaryMessage, b)
}
