package host

import (
	"context"
	"slices"
	"time"

	"github.com/stackato/stackato/agent/fence"
	"github.com/stackato/stackato/agent/supervise/consul"
)

// releaseWithin bounds the end of one session. If that fails it expires by itself.
const releaseWithin = 5 * time.Second

// releaseDeadLeaders ends the Consul session of a PostgreSQL leader when its container exits, until ctx is done.
// The others would wait 20 seconds for it to expire.
func releaseDeadLeaders(ctx context.Context, cfg Config) error {
	servers := fence.Servers{Engine: fence.NewEngine(cfg.DockerSocket), Dir: string(cfg.Servers)}
	defer servers.Engine.Close()
	exited := func(role, id string) {
		env := cfg.Servers.variables(role, id)
		if role != "postgresql" || env("SERVICE_GROUP") == "" {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, releaseWithin)
		defer cancel()
		dead := func() bool {
			running, err := servers.Running(ctx)
			return err == nil && !slices.Contains(running, id)
		}
		client := consul.NewClient(cfg.Consul, env("SERVICE_CONSUL_TOKEN"))
		if err := client.ReleaseLeader(ctx, env("SERVICE_GROUP"), env("SERVICE_MEMBER"), dead); err != nil {
			cfg.Logger.Warn("a server of PostgreSQL has exited; if it led, fail-over takes longer", "server", id, "err", err)
		}
	}
	for {
		_ = servers.Exits(ctx, exited) // the status of the role says when Docker is down
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(admitEvery):
		}
	}
}
