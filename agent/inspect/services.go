package inspect

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/stackato/stackato/agent/local"
)

func checkServices(ctx context.Context, env Env) []local.Finding {
	var all map[string]error
	if env.Servers != nil {
		all = env.Servers(ctx)
	}
	if len(all) == 0 {
		return ok("no data service is here")
	}
	var out []local.Finding
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name]; err != nil {
			out = append(out, warned("see what it says: docker ps -a --filter label=stackato.kind=server, then docker logs; and the agent's log on the Primary",
				"%s does not answer: %v", name, err)...)
		}
	}
	if len(out) == 0 {
		out = ok("all %d answer", len(all))
	}
	if env.ServicesDisk != nil {
		for _, line := range env.ServicesDisk() {
			out = append(out, ok("%s", line)...)
		}
	}
	out = append(out, checkUserlandProxy(env)...)
	u, err := usageOf(env.ServicesDir)
	if err != nil {
		return append(out, failed("mount the disk that holds the data", "%v", err)...)
	}
	return append(out, judgeUsage(env.ServicesDir, u)...)
}

// checkUserlandProxy looks for its processes: Docker's API does not say whether it is on.
func checkUserlandProxy(env Env) []local.Finding {
	names, _ := filepath.Glob(filepath.Join(env.proc, "[0-9]*", "comm")) // the pattern is ours
	for _, name := range names {
		if text, _ := os.ReadFile(name); string(text) == "docker-proxy\n" {
			return warned(`set "userland-proxy": false in /etc/docker/daemon.json and reboot`,
				"Docker's userland proxy is on: it costs apps on this node up to half of the throughput of these servers")
		}
	}
	return nil
}
