package host

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/stackato/stackato/agent/catalog"
	"github.com/stackato/stackato/agent/desired"
	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/wire/dataservice"
)

// Answers is nil if one of this node's servers takes connections, and leads its group if
// it has one. address is the node's: on others Docker's proxy takes them for a server that is down.
func (d Servers) Answers(ctx context.Context, address, role, port string) error {
	list := d.List(role)
	i := slices.IndexFunc(list, func(s dataservice.Server) bool { return strconv.Itoa(s.Port) == port })
	if i < 0 {
		return fmt.Errorf("no server of the role %s is here at port %s", role, port)
	}
	if list[i].AdminPort != 0 {
		return leads(ctx, net.JoinHostPort(address, strconv.Itoa(list[i].AdminPort)))
	}
	dialer := net.Dialer{Timeout: time.Second}
	c, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(address, port))
	if err != nil {
		return err
	}
	return c.Close()
}

// patroni asks servers of this node, whose certificates are for their clients.
var patroni = &http.Client{Timeout: time.Second, Transport: &http.Transport{
	TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true, //nolint:gosec // see above
}}

// leads is nil if the server whose Patroni is at an address leads its group.
func leads(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/primary", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := patroni.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errFollows
	}
	return nil
}

var errFollows = errors.New("another server of its group leads")

// Ask returns why servers of some roles do not answer, nil for those that do, by role
// and port.
func (d Servers) Ask(ctx context.Context, address string, roles ...string) map[string]error {
	var mu sync.Mutex
	var asked sync.WaitGroup
	out := map[string]error{}
	for _, role := range roles {
		for _, s := range d.List(role) {
			if s.Port == 0 {
				continue // a directory
			}
			asked.Go(func() {
				err := d.Answers(ctx, address, role, strconv.Itoa(s.Port))
				if errors.Is(err, errFollows) {
					err = nil
				}
				mu.Lock()
				defer mu.Unlock()
				out[fmt.Sprintf("%s at port %d", role, s.Port)] = err
			})
		}
	}
	asked.Wait()
	return out
}

// Entries are the servers of the roles that run here, for Consul's catalog. health is
// the port of the agent's health checks.
func (d Servers) Entries(doc desired.Document, health int) []catalog.Service {
	var out []catalog.Service
	for _, role := range doc.Running().Strings() {
		for _, s := range d.List(role) {
			if s.Port == 0 {
				continue // a directory
			}
			entry := catalog.Service{
				Name: role, Part: s.ID, Address: doc.Self.Address, Port: s.Port, Tags: []string{"server"},
				CheckURL:      fmt.Sprintf("http://127.0.0.1:%d/v1/servers/%s/%d", health, role, s.Port),
				CheckInterval: 30 * time.Second, // servers log each connection that ends at once
			}
			if s.Group != "" { // GROUP.ROLE.service.consul is the one that leads
				entry.Tags, entry.CheckInterval = append(entry.Tags, s.Group), time.Second
			}
			out = append(out, entry)
		}
	}
	return out
}

// admitEvery is the longest pause between two looks at the running servers.
const admitEvery = 3 * time.Second

// serveServers opens the firewall for servers that use others, and gives programs the
// directories that they back up, until ctx is done.
func (h *Host) serveServers(ctx context.Context, started <-chan struct{}) error {
	engine := fence.NewEngine(h.cfg.DockerSocket)
	defer engine.Close()
	var open []fence.Admission
	attached := map[string]bool{}
	for applied := false; ; {
		if _, err := os.Stat(string(h.cfg.Servers)); err == nil { // else none was ever here
			now, err := fence.Servers{Engine: engine, Dir: string(h.cfg.Servers)}.Serve(ctx, attached)
			if err != nil && ctx.Err() == nil {
				h.cfg.Logger.Warn("look after servers of data services", "err", err)
			}
			if known := err == nil || len(now) > 0; known && (!applied || !slices.Equal(now, open)) {
				err := h.guard.AdmitServers(ctx, now)
				open, applied = now, err == nil
				if err != nil && ctx.Err() == nil {
					h.cfg.Logger.Warn("let servers of data services reach each other", "err", err)
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-started:
		case <-time.After(admitEvery):
		}
	}
}
