package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/gorilla/websocket"
	"github.com/spf13/cobra"

	"github.com/stackato/stackato/wire/tunnel"
)

func tunnelCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "tunnel SERVICE [-- COMMAND...]", Short: "Open a local port that leads to a service", Args: cobra.MinimumNArgs(1),
		Long: `Opens a port on this machine that leads to a data service, and prints credentials that are valid until you press Ctrl-C.

With a command, the tunnel is open while the command runs. It finds the credentials in SERVICE_URL, SERVICE_HOST,
SERVICE_PORT, SERVICE_USER, SERVICE_PASSWORD and SERVICE_NAME. The tools of PostgreSQL need no options.`,
		Example: "  stackato tunnel db --port 5432\n  stackato tunnel db -- pg_dump > db.sql",
	}
	port := cmd.Flags().Uint16("port", 0, "local port (default: any that is free)")
	asJSON := cmd.Flags().Bool("json", false, "print the credentials as JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withTunnel(cmd.Context(), args[0], int(*port), func(ctx context.Context, c credentials) error {
			if len(args) > 1 {
				return runProgram(ctx, c, args[1:])
			}
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
			defer stop()
			if !*asJSON {
				fmt.Printf("host:     %s\nport:     %d\nuser:     %s\npassword: %s\nname:     %s\nuri:      %s\n", c.Host, c.Port, c.User, c.Password, c.Name, c.URI)
			} else if err := json.NewEncoder(os.Stdout).Encode(c); err != nil {
				return err
			}
			fmt.Fprintln(os.Stderr, "The tunnel is open. Ctrl-C closes it.")
			<-ctx.Done()
			return nil
		})
	}
	return cmd
}

// withTunnel keeps a tunnel and a service key of its own for as long as use runs.
func withTunnel(ctx context.Context, name string, port int, use func(context.Context, credentials) error) error {
	s, err := findService(ctx, name)
	if err != nil {
		return err
	}
	probe, err := dial(ctx, s) // a refusal comes now, and not as a client's broken connection
	if err != nil {
		return err
	}
	probe.Close()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		return fmt.Errorf("%w: choose another --port", err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer listener.Close()
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	// Ctrl-C goes to the program that runs, which may only cancel a query. The key must still be deleted.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	serving.Go(func() { serve(ctx, s, listener) })

	key, err := createKey(ctx, name)
	if err != nil {
		return err
	}
	defer key.remove(context.WithoutCancel(ctx))
	c, err := key.read(ctx)
	if err != nil {
		return err
	}
	return use(ctx, c.at(listener.Addr().(*net.TCPAddr)))
}

// serve carries the connections of a listener until it is closed and ctx is done.
func serve(ctx context.Context, s *service, listener net.Listener) {
	var open sync.WaitGroup
	defer open.Wait()
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		open.Go(func() {
			defer conn.Close()
			if ws, err := dial(ctx, s); err == nil {
				tunnel.Join(ctx, ws, conn)
			} else if ctx.Err() == nil {
				fmt.Fprintln(os.Stderr, "stackato:", err)
			}
		})
	}
}

func dial(ctx context.Context, s *service) (*websocket.Conn, error) {
	header, err := s.header(ctx)
	if err != nil {
		return nil, err
	}
	dialer := websocket.Dialer{Proxy: http.ProxyFromEnvironment, TLSClientConfig: s.tls, HandshakeTimeout: callWithin}
	ws, answer, err := dialer.DialContext(ctx, "ws"+strings.TrimPrefix(s.url, "http")+"/tunnel", header)
	if answer != nil {
		defer answer.Body.Close()
	}
	if errors.Is(err, websocket.ErrBadHandshake) {
		err = refusal(answer)
	}
	return ws, err
}

// runProgram runs a program in this terminal.
func runProgram(ctx context.Context, c credentials, argv []string) error {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), c.env()...), os.Stdin, os.Stdout, os.Stderr
	return cmd.Run()
}
