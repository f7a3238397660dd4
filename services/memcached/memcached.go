// Package memcached offers memcached: a server for each instance, and a user for each binding.
package memcached

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/stackato/stackato/services/engine"
)

// Engine manages memcached servers.
type Engine struct{}

var _ engine.Engine = Engine{}

// Describe says what is offered.
func (Engine) Describe() engine.Offering {
	plan := func(name string, size, connections int) engine.Plan {
		return engine.Plan{
			ID: "stackato-memcached-" + name, Name: name,
			Description: fmt.Sprintf("a cache of %d MB, %d connections", size, connections),
			Limits:      engine.Limits{MemoryMB: size + size/4 + 32, SizeMB: size, Connections: connections},
		}
	}
	plain := plan("unencrypted", 64, 200)
	plain.Unencrypted = true
	plain.Description += ", for clients without TLS"
	return engine.Offering{
		ID: "stackato-memcached", Name: "memcached", Role: "memcached", Tags: []string{"memcached", "cache"},
		Description: "memcached 1.6: cache in memory, binary protocol with SASL and TLS", UID: 2106, Admin: true,
		Plans: []engine.Plan{plan("free", 64, 200), plan("large", 512, 1000), plain},
	}
}

// Check reports whether the server answers at both ports.
func (e Engine) Check(ctx context.Context, s engine.Server) error {
	c, err := dial(ctx, s, "stackato", s.AdminPassword)
	if err != nil {
		return err
	}
	return errors.Join(c.Close(), e.Unbind(ctx, s, engine.Instance{}, engine.Binding{ID: "none"}))
}

// Provision does nothing: the limits are those that the server was started with.
func (Engine) Provision(context.Context, engine.Server, engine.Instance) error { return nil }

// Deprovision does nothing: the instance is its server.
func (Engine) Deprovision(context.Context, engine.Server, engine.Instance) error { return nil }

// Bind creates a user.
func (Engine) Bind(ctx context.Context, s engine.Server, _ engine.Instance, b engine.Binding) (engine.Credentials, error) {
	if s.AdminPort == 0 {
		return engine.Credentials{}, engine.Refuse("this cache is of an earlier release and cannot have more users: delete it and create it again")
	}
	return engine.Credentials{
		Host: s.Host, Port: s.Port, User: b.User(), Password: b.Password,
		Extra: map[string]any{"servers": net.JoinHostPort(s.Host, strconv.Itoa(s.Port)), "tls": !s.Unencrypted},
	}, setUser(ctx, s, b.User(), b.Password)
}

// Unbind deletes the user. Connections that are open stay so: memcached cannot end them.
func (Engine) Unbind(ctx context.Context, s engine.Server, _ engine.Instance, b engine.Binding) error {
	if s.AdminPort == 0 {
		return nil
	}
	return setUser(ctx, s, b.User(), "")
}

// setUser calls services/image/servers/memcached/users. An empty password deletes the user.
func setUser(ctx context.Context, s engine.Server, user, password string) error {
	c, err := (&tls.Dialer{Config: s.Config()}).DialContext(ctx, "tcp", net.JoinHostPort(s.Host, strconv.Itoa(s.AdminPort)))
	if err != nil {
		return fmt.Errorf("memcached: %w", err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if _, err = fmt.Fprintln(c, s.AdminPassword, user, password); err == nil {
		_, err = fmt.Fscanf(c, "ok\n")
	}
	if err != nil {
		return fmt.Errorf("memcached did not change the user %s: %w", user, err)
	}
	return nil
}

// Enforce measures the instance. It is never full: the server makes room by forgetting what was not used for long.
func (Engine) Enforce(ctx context.Context, s engine.Server, _ engine.Instance) (u engine.Usage, err error) {
	c, err := dial(ctx, s, "stackato", s.AdminPassword)
	if err != nil {
		return u, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	stats, err := c.stats()
	if err != nil {
		return u, err
	}
	u.Bytes, err = strconv.ParseInt(stats["bytes"], 10, 64)
	return u, err
}
