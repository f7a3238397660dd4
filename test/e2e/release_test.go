package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/test/cluster"
)

// TestUpgrade puts the package of another release onto five nodes that were installed from
// one, while an app gets 200 requests a second, apps are pushed and spaces made: nothing
// fails, and nothing is lost. The nodes begin with the release that STACKATO_TEST_RELEASE
// names, a tag or a commit; without it, with this tree under an older version.
func TestUpgrade(t *testing.T) {
	cluster.Require(t)
	if os.Getenv("STACKATO_TEST_LONG") != "1" {
		t.Skip("makes two packages: set STACKATO_TEST_LONG=1")
	}
	before, next := releasePackage(t, lastRelease(t), "0.1.0-a"), releasePackage(t, "../..", "0.1.0-b")
	c := newCloud(t, cluster.Options{Nodes: 5, RestartAgent: true, Package: before}, "small")
	u := c.newUser(t)
	ctx := bounded(t, 25*time.Minute)
	app := u.push("stays", 3)
	u.await("all instances to run", func() error { return u.running(app, 3) })
	l, err := c.startClients(ctx, appURL("stays"), 32, 160*time.Millisecond)
	must(t, err)
	defer l.stop()

	deb, err := os.ReadFile(next)
	must(t, err)
	for _, n := range c.Nodes()[1:3] {
		must(t, os.WriteFile(n.HostPath("/root/next.deb"), deb, 0o600))
		must(t, os.WriteFile(n.HostPath("/root/broken.deb"), deb[:len(deb)/2], 0o600))
	}
	upgraded := make(chan error, 1)
	began := time.Now()
	go func() { upgraded <- c.upgradeInThreeTries(ctx, t) }()
	var spaces []string
	pushed := 0
	for running := true; running; {
		name := fmt.Sprintf("during-%d", len(spaces))
		if out, err := u.try("create-space", name); err != nil {
			t.Errorf("%s: %v: %s", time.Since(began).Round(time.Second), err, out)
		} else {
			spaces = append(spaces, name)
		}
		if len(spaces)%5 == 1 {
			u.push(name, 1)
			must(t, c.WaitFor(ctx, name+" to answer", func() error { return c.wants(ctx, appURL(name), 200, nil) }))
			u.run("delete", name, "-r", "-f")
			pushed++
		}
		select {
		case err := <-upgraded:
			must(t, err)
			running = false
		default:
		}
	}
	if count, failed := l.stop(); len(failed) > 0 {
		t.Errorf("%d of %d requests failed, first: %s", len(failed), count, failed[0])
	} else {
		t.Logf("%d requests (%.0f/s), %d new spaces and %d pushes while five nodes were upgraded", count, float64(count)/time.Since(began).Seconds(), len(spaces), pushed)
	}
	have := strings.Fields(u.run("spaces"))
	for _, name := range spaces {
		if !strings.Contains(" "+strings.Join(have, " ")+" ", " "+name+" ") {
			t.Errorf("the space %s is lost", name)
		}
	}
	if list, err := c.Node(0).Kato(ctx, "node", "list"); err != nil || c.upgraded(ctx) != 5 || strings.Contains(list, "retired") {
		t.Errorf("not all nodes run the release and take apps: %v\n%s", err, list)
	}
	u.await("all instances to run", func() error { return u.running(app, 3) })
	machineLeaves(t, u, app) // here, because five nodes take long to make
}

// upgradeInThreeTries begins with a package that is cut off, which stops at the first node. The second try is killed
// when two nodes have the release, and another controller does the rest.
func (c *cloud) upgradeInThreeTries(ctx context.Context, t *testing.T) error {
	first, second := c.Node(1), c.Node(2)
	_, err := first.Kato(ctx, "upgrade", "/root/broken.deb")
	if err == nil || !strings.Contains(err.Error(), "could not be installed") || !strings.Contains(err.Error(), "run the same command again") || c.upgraded(ctx) > 0 {
		return errors.Join(errors.New("a broken package did not stop the upgrade with advice"), err)
	}
	t.Log(err)

	began, ended := time.Now(), make(chan error, 1)
	go func() {
		_, err := first.Kato(ctx, "upgrade", "/root/next.deb")
		ended <- err
	}()
	err = c.WaitFor(ctx, "two nodes to have the release", func() error {
		if n := c.upgraded(ctx); n < 2 && len(ended) == 0 {
			return fmt.Errorf("%d have it", n)
		}
		return nil
	})
	if err := errors.Join(err, first.KillProcess(ctx, "kato")); err != nil {
		return errors.Join(err, <-ended)
	}
	<-ended
	out, err := second.Kato(ctx, "upgrade", "/root/next.deb")
	t.Logf("kato upgrade, %s with the run that was killed:\n%s", time.Since(began).Round(time.Second), out)
	return err
}

// upgraded counts the nodes whose agent is of the next release.
func (c *cloud) upgraded(ctx context.Context) (count int) {
	for _, n := range c.Nodes() {
		if info, err := n.Client().Info(ctx); err == nil && info.Version == "0.1.0-b" {
			count++
		}
	}
	return count
}

// lastRelease returns the tree that upgrades begin with.
func lastRelease(t *testing.T) string {
	t.Helper()
	release := os.Getenv("STACKATO_TEST_RELEASE")
	if release == "" {
		return "../.."
	}
	tree := t.TempDir()
	shell(t, `git clone --quiet --shared ../.. "$1"; git -C "$1" checkout --quiet "$2"`, tree, release)
	return tree
}

// releasePackage makes the package of a tree under a version.
func releasePackage(t *testing.T, tree, version string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(releasePackages(t, tree, version), "stackato_*.deb"))
	if err != nil || len(files) != 1 {
		t.Fatalf("packages: %q, %v", files, err)
	}
	return files[0]
}

// releasePackages returns the folder with it, and with that of a stack if one is named.
func releasePackages(t *testing.T, tree, version string, stack ...string) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "package")
	cmd := exec.Command(tree+"/scripts/deb", stack...)
	cmd.Env = append(os.Environ(), "OUT="+out, "VERSION="+version)
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, said)
	}
	return out
}
