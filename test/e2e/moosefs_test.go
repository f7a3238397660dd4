package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/test/cluster"
)

// TestMooseFS has the directories of apps lie on MooseFS, as docs/operator/services.md says: each machine has them,
// they hold no more than their plan allows, and they outlive a machine.
func TestMooseFS(t *testing.T) {
	if os.Getenv("STACKATO_TEST_LONG") != "1" {
		t.Skip("installs packages in nodes: set STACKATO_TEST_LONG=1")
	}
	c := newCloud(t, cluster.Options{Nodes: 3, Roles: func(i int) []string {
		if i == 0 {
			return []string{"controller", "router", "dea", "filesystem"}
		}
		return []string{"dea"}
	}}, "small")
	ctx := bounded(t, 10*time.Minute)
	for i, n := range c.Nodes() { // without systemd
		script := `apt-get -qq update
			apt-get -qqy install moosefs-chunkserver moosefs-client`
		if i == 0 {
			script += ` moosefs-master
			install -o mfs -m 640 /var/lib/mfs/metadata.mfs.empty /var/lib/mfs/metadata.mfs
			touch /etc/mfs/mfsmaster.cfg
			echo '10.0.0.0/8 / rw,alldirs,admin,maproot=0:0' > /etc/mfs/mfsexports.cfg
			mfsmaster start`
		}
		script += `
			install -d -o mfs /var/stackato/chunks && echo /var/stackato/chunks > /etc/mfs/mfshdd.cfg
			echo MASTER_HOST = ` + c.Node(0).Address + ` > /etc/mfs/mfschunkserver.cfg
			mfschunkserver start
			test -e /dev/fuse || mknod /dev/fuse c 10 229
			mkdir -p /var/stackato/services/filesystem
			mfsmount /var/stackato/services/filesystem -o mfsmaster=` + c.Node(0).Address
		out, err := n.Exec(ctx, "sh", "-ec", script)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	_, err := c.Node(0).Kato(ctx, "config", "set", "services/plans", `{"filesystem": {"free": {"size_mb": 8}}}`)
	must(t, err)
	u := c.newUser(t)
	u.await("the service", func() error {
		_, err := u.try("create-service", "filesystem", "free", "up", "--wait")
		return err
	})
	u.run("push", "counter", "-b", "binary_buildpack", "-c", "./server", "-m", "64M", "-k", "64M", "-i", "6", "-p", counter(t), "--no-start")
	u.run("bind-service", "counter", "up")
	u.run("start", "counter")
	url := appURL("counter") + "filesystem"
	for range 20 {
		must(t, c.wants(ctx, url, 200, nil))
	}
	must(t, c.WaitFor(ctx, "each file to be there twice", func() error {
		out, err := c.Node(0).Exec(ctx, "sh", "-c", "mfscheckfile /var/stackato/services/filesystem/*/data/files/*")
		if err == nil && strings.Contains(out, " 1 copy:") {
			err = errors.New(out)
		}
		return err
	}))
	_, err = c.Node(1).Exec(ctx, "sh", "-c", `cd /var/stackato/services/filesystem/*/data/files; trap "rm much" EXIT; dd if=/dev/zero of=much bs=1M count=64 oflag=sync`)
	if err == nil || !strings.Contains(err.Error(), "quota exceeded") {
		t.Errorf("64 MB in a directory for 8: %v", err)
	}
	must(t, c.Node(2).Kill(ctx))
	began := time.Now()
	must(t, c.WaitFor(ctx, "all files to be read", func() error {
		a, err := c.get(ctx, url, false)
		if err == nil {
			err = a.like(200, countText)
		}
		if err != nil {
			return err
		}
		var there int
		_, err = fmt.Sscanf(countText.FindString(a.text), "count %d", &there)
		if there <= 20 {
			t.Errorf("the app sees %d of 21 files", there)
		}
		return err
	}))
	t.Logf("without one of the machines all files were read again after %s", time.Since(began).Round(100*time.Millisecond))
}
