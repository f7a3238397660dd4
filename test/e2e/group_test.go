package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/agent/local"
)

// machineLeaves has a cloud, played by an operator's program, end the machine of the last of five nodes under load. Its apps move,
// it leaves the cluster, and then the cloud is told.
func machineLeaves(t *testing.T, u *user, app string) {
	c, ctx := u.cloud, bounded(t, 5*time.Minute)
	stays, leaves := c.Node(3), c.Node(4)
	says := func(leaving bool) {
		program := fmt.Sprintf(`#!/bin/sh
echo "$*" >>/root/calls
echo '{"wanted": 2, "machines": [{"id": "a", "address": %q}, {"id": "b", "address": %q, "leaving": %t}]}'
`, stays.Address, leaves.Address, leaving)
		for _, n := range c.Nodes()[:3] {
			must(t, os.WriteFile(n.HostPath("/root/new"), []byte(program), 0o700))
			must(t, os.Rename(n.HostPath("/root/new"), n.HostPath("/root/driver")))
		}
	}
	nodes := func(want ...string) error {
		all, err := c.Node(0).Client().Nodes(ctx)
		all = slices.DeleteFunc(all, func(n local.NodeView) bool { return n.Group != "apps" })
		if err == nil && !slices.EqualFunc(all, want, func(n local.NodeView, name string) bool { return n.Name == name }) {
			err = fmt.Errorf("the group has %+v", all)
		}
		return err
	}
	says(false)
	_, err := c.Node(0).Kato(ctx, "config", "set", "machines/groups", `{"apps": {"driver": "/root/driver", "min": 2, "max": 2}}`)
	must(t, err)
	u.run("scale", "stays", "-i", "10")
	u.await("all instances to run", func() error { return u.running(app, 10) })
	if u.hosts(app)[leaves.Address] == 0 {
		t.Fatalf("nothing runs on %s: %v", leaves.Name, u.hosts(app))
	}
	must(t, c.WaitFor(ctx, "the cluster to know the group", func() error { return nodes(stays.Name, leaves.Name) }))

	l, err := c.startLoad(ctx, appURL("stays"))
	must(t, err)
	defer l.stop()
	says(true)
	primary, err := c.Primary(ctx)
	must(t, err)
	must(t, c.WaitFor(ctx, "the machine to be released", func() error {
		calls, err := os.ReadFile(primary.HostPath("/root/calls"))
		if err == nil && !strings.Contains(string(calls), "apps release b") {
			err = fmt.Errorf("the calls: %s", calls)
		}
		return err
	}))
	must(t, nodes(stays.Name))
	must(t, leaves.Kill(ctx))
	u.await("all instances to run", func() error { return u.running(app, 10) })
	if count, failed := l.stop(); len(failed) > 0 {
		t.Errorf("%d of %d requests failed, first: %s", len(failed), count, failed[0])
	}
}
