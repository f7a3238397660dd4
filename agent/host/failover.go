package host

import (
	"context"
	"time"

	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/supervise/consul"
)

// releaseWithin bounds the end of one session. If that fails it expires by itself.
const releaseWithin = 5 * time.Second

// watchServers acts on containers of servers that start or exit, until ctx is done.
func watchServers(ctx context.Context, cfg Config, started chan<- struct{}) error {
	servers := fence.Servers{Engine: fence.NewEngine(cfg.DockerSocket), Dir: string(cfg.Servers)}
	defer servers.Engine.Close()
	wake := func() {
		select {
		case started <- struct{}{}:
		default:
		}
	}
	for {
		// The status of the role says when Docker is down.
		_ = servers.Watch(ctx, wake, func(e fence.Exit) { releaseLeader(ctx, cfg, servers, e) })
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(admitEvery):
		}
	}
}

// releaseLeader ends the Consul session of a PostgreSQL leader that has exited. The others would wait 20 seconds for it to expire.
func releaseLeader(ctx context.Context, cfg Config, servers fence.Servers, e fence.Exit) {
	if e.Role != "postgresql" {
		return
	}
	env := cfg.Servers.variables(e.Role, e.ID)
	if env("SERVICE_GROUP") == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, releaseWithin)
	defer cancel()
	client := consul.NewClient(cfg.Consul, env("SERVICE_CONSUL_TOKEN"))
	err := client.ReleaseLeader(ctx, env("SERVICE_GROUP"), env("SERVICE_MEMBER"), func() bool { return servers.StillDown(ctx, e) })
	if err != nil {
		cfg.Logger.Warn("a server of PostgreSQL has exited; if it led, fail-over takes longer", "server", e.ID, "err", err)
	}
}
