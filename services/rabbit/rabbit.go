// Package rabbit offers RabbitMQ: a virtual host for each instance in a server
// that they share, a user for each binding. It is managed by the server's HTTP
// API, which listens on a port of its own.
package rabbit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"github.com/stackato/stackato/services/engine"
)

// Engine manages RabbitMQ servers.
type Engine struct{}

var _ engine.Engine = Engine{}

// maxQueues bounds the memory that an instance takes by queues alone.
const maxQueues = 500

// Describe says what is offered.
func (Engine) Describe() engine.Offering {
	plan := func(name string, size, connections int) engine.Plan {
		return engine.Plan{
			ID: "stackato-rabbit-" + name, Name: name,
			Description: fmt.Sprintf("a virtual host with %d connections and %d MB of messages, in a shared server", connections, size),
			Limits:      engine.Limits{SizeMB: size, Connections: connections},
		}
	}
	replicated := plan("replicated", 256, 50)
	replicated.Replicas = 3
	replicated.Description = "a virtual host with 50 connections and 256 MB of messages, on three nodes: its queues outlive the loss of one"
	return engine.Offering{
		ID: "stackato-rabbit", Name: "rabbit", Role: "rabbit", Tags: []string{"rabbitmq", "amqp", "messaging"},
		Description: "RabbitMQ 3.10: message queues by AMQP 0-9-1; backups hold no messages", UID: 2105, Admin: true, PeerPorts: 1, Equal: true,
		Copies: true, Definitions: true, Shared: true, Server: engine.Limits{MemoryMB: 512, Connections: 1000},
		Plans: []engine.Plan{plan("free", 256, 50), plan("large", 2048, 200), replicated},
	}
}

// api is a server's HTTP API.
type api struct {
	http   *http.Client
	server engine.Server
}

func connect(s engine.Server) api {
	return api{&http.Client{Transport: &http.Transport{TLSClientConfig: s.Config(), DisableKeepAlives: true}}, s}
}

// call sends in, unless it is nil, and reads the answer into out, unless that is nil. What is not there is no error for DELETE.
func (a api) call(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	at := url.URL{Scheme: "https", Host: net.JoinHostPort(a.server.Host, strconv.Itoa(a.server.AdminPort)), Path: "/api/" + path}
	r, err := http.NewRequestWithContext(ctx, method, at.String(), body)
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("stackato", a.server.AdminPassword)
	answer, err := a.http.Do(r)
	if err != nil {
		return fmt.Errorf("rabbit: %w", err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 16<<20))
	switch {
	case err != nil:
		return fmt.Errorf("rabbit: %s %s: %w", method, path, err)
	case method == http.MethodDelete && answer.StatusCode == http.StatusNotFound:
		return nil
	case answer.StatusCode >= 300:
		return fmt.Errorf("rabbit: %s %s: %s: %.200s", method, path, answer.Status, text)
	case out != nil:
		return json.Unmarshal(text, out)
	}
	return nil
}

func (a api) put(ctx context.Context, path string, in any) error {
	return a.call(ctx, http.MethodPut, path, in, nil)
}

func (a api) remove(ctx context.Context, path string) error {
	return a.call(ctx, http.MethodDelete, path, nil, nil)
}

// Check reports whether the server answers and lets apps in. The first of a group does not count until a second has joined it:
// queues that begin with one copy can lose messages when it restarts.
func (Engine) Check(ctx context.Context, s engine.Server) error {
	a := connect(s)
	if err := a.call(ctx, http.MethodGet, "health/checks/port-listener/"+strconv.Itoa(s.Port), nil, nil); err != nil {
		return err
	}
	running, err := a.running(ctx)
	if err == nil && len(running) == 1 && running[0] != single {
		err = errors.New("rabbit: the other servers of the group have not joined this one yet")
	}
	return err
}

// single is the node's name where there is no group.
const single = "rabbit@localhost"

// running returns the names of the nodes that run.
func (a api) running(ctx context.Context) (names []string, err error) {
	var nodes []struct {
		Name    string `json:"name"`
		Running bool   `json:"running"`
	}
	err = a.call(ctx, http.MethodGet, "nodes", nil, &nodes)
	for _, n := range nodes {
		if n.Running {
			names = append(names, n.Name)
		}
	}
	return names, err
}

// Provision makes the virtual host and sets its limits. Each queue refuses messages when it holds an eighth more than all of
// them together should, see Enforce.
func (e Engine) Provision(ctx context.Context, s engine.Server, i engine.Instance) error {
	a, name := connect(s), i.Name()
	host := map[string]string{}
	if i.Plan.Replicas > 0 { // of queues that are durable and not exclusive, unless an app says otherwise
		host["defaultqueuetype"] = "quorum"
	}
	if err := a.put(ctx, "vhosts/"+name, host); err != nil {
		return err
	}
	u, err := e.Enforce(ctx, s, i)
	if err == nil {
		err = i.Plan.TooSmall(u.Bytes)
	}
	if err != nil {
		return err
	}
	return errors.Join(
		a.put(ctx, "vhost-limits/"+name+"/max-connections", map[string]int{"value": i.Plan.Connections}),
		a.put(ctx, "vhost-limits/"+name+"/max-queues", map[string]int{"value": maxQueues}),
		a.put(ctx, "policies/"+name+"/size", map[string]any{
			"pattern": ".*", "apply-to": "queues",
			"definition": map[string]any{"max-length-bytes": i.Plan.SizeMB << 17 * 9, "overflow": "reject-publish"},
		}))
}

// permission is what a user may do in a virtual host: patterns of names.
type permission struct {
	User      string `json:"user,omitempty"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

// users returns the permissions of those who were bound.
func (a api) users(ctx context.Context, i engine.Instance) (out []permission, err error) {
	var all []permission
	err = a.call(ctx, http.MethodGet, "vhosts/"+i.Name()+"/permissions", nil, &all)
	for _, p := range all {
		if p.User != "stackato" { // the administrator gets them with each virtual host that he makes
			out = append(out, p)
		}
	}
	return out, err
}

// Deprovision deletes the virtual host and its users.
func (Engine) Deprovision(ctx context.Context, s engine.Server, i engine.Instance) error {
	a := connect(s)
	var hosts []struct {
		Name string `json:"name"`
	}
	if err := a.call(ctx, http.MethodGet, "vhosts", nil, &hosts); err != nil {
		return err
	}
	for _, h := range hosts {
		if h.Name != i.Name() {
			continue
		}
		users, err := a.users(ctx, i)
		for _, u := range users {
			err = errors.Join(err, a.remove(ctx, "users/"+u.User))
		}
		if err != nil {
			return err
		}
		return a.remove(ctx, "vhosts/"+i.Name())
	}
	return nil
}

// Bind makes a user with all rights in the virtual host.
func (Engine) Bind(ctx context.Context, s engine.Server, i engine.Instance, b engine.Binding) (engine.Credentials, error) {
	a := connect(s)
	err := a.put(ctx, "users/"+b.User(), map[string]string{"password": b.Password, "tags": ""})
	if err == nil {
		err = a.put(ctx, "permissions/"+i.Name()+"/"+b.User(), permission{Configure: ".*", Write: ".*", Read: ".*"})
	}
	query := ""
	if s.Name != "" {
		query = "heartbeat=5" // seconds. By default clients wait for half a minute until they give a lost machine up
	}
	return engine.Credentials{
		Query: query, Scheme: "amqps", Host: cmp.Or(s.Name, s.Host), Port: s.Port, Name: i.Name(), User: b.User(), Password: b.Password,
		Extra: map[string]any{"vhost": i.Name()},
	}, err
}

// Unbind deletes the user; RabbitMQ ends its connections.
func (Engine) Unbind(ctx context.Context, s engine.Server, _ engine.Instance, b engine.Binding) error {
	return connect(s).remove(ctx, "users/"+b.User())
}

// Enforce takes the right to publish from the users of an instance whose queues together are over its size.
func (Engine) Enforce(ctx context.Context, s engine.Server, i engine.Instance) (u engine.Usage, err error) {
	a := connect(s)
	var queues []struct {
		Bytes  int64    `json:"message_bytes"`
		Type   string   `json:"type"`
		Online []string `json:"online"`
	}
	if err := a.call(ctx, http.MethodGet, "queues/"+i.Name(), nil, &queues); err != nil {
		return u, err
	}
	if i.Plan.Replicas > 0 {
		running, err := a.running(ctx)
		if err != nil {
			return u, err
		}
		u.Copies = len(running)
	}
	for _, q := range queues {
		u.Bytes += q.Bytes
		if q.Type == "quorum" {
			u.Copies = min(u.Copies, len(q.Online))
		}
	}
	u.Full = i.Plan.TooSmall(u.Bytes) != nil
	users, err := a.users(ctx, i)
	for _, p := range users {
		want := ".*"
		if u.Full {
			want = "^$"
		}
		if p.Write == want {
			continue
		}
		p.Write = want
		// Connections remember what they may do.
		err = errors.Join(err, a.put(ctx, "permissions/"+i.Name()+"/"+p.User, p), a.remove(ctx, "connections/username/"+p.User))
	}
	return u, err
}
