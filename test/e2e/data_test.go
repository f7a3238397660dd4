package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/stackato/stackato/test/cluster"
	"github.com/stackato/stackato/test/seaweedfs"
)

// newDataCloud makes a cloud whose nodes have the image of data services.
func newDataCloud(t *testing.T, o cluster.Options, image string) *cloud {
	t.Helper()
	o.Images = []string{image}
	c := newCloud(t, o, "small")
	ctx := bounded(t, time.Minute)
	_, err := c.Node(0).Kato(ctx, "config", "set", "--string", "services/image", image)
	must(t, err)
	return c
}

// counter builds samples/counter: here, because scripts have no module cache.
func counter(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	build := exec.Command("go", "build", "-C", "../../samples/counter", "-trimpath", "-buildvcs=false", "-o", dir+"/server")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the app: %v\n%s", err, out)
	}
	return dir
}

// TestDataServices gives an app databases of the cluster's own.
func TestDataServices(t *testing.T) {
	image := os.Getenv("STACKATO_TEST_SERVICES")
	if image == "" {
		t.Skip("needs the image of data services: run make test-services")
	}
	keys := map[string]string{"AWS_ACCESS_KEY_ID": seaweedfs.AccessKey, "AWS_SECRET_ACCESS_KEY": seaweedfs.SecretKey}
	c := newDataCloud(t, cluster.Options{AgentEnv: keys}, image)
	ctx := bounded(t, 25*time.Minute)
	app := counter(t)
	_, err := c.Node(0).Exec(ctx, "docker", "tag", image, "stackato/services:next")
	must(t, err)
	run := func(t *testing.T, script string, env ...string) {
		c.run(t, testscript.Params{Files: []string{"testdata/services/" + script}},
			append(env, "PATH="+filepath.Join(c.root, "bin")+":"+os.Getenv("PATH"), "APP="+app, "NODE="+c.Node(0).Address)...)
	}
	if !t.Run("script", func(t *testing.T) { run(t, "data.txtar") }) {
		return // its services are still there
	}
	const moved = "/var/lib/large" // where the script has moved them to
	must(t, c.WaitFor(ctx, "the data of deleted services to go", func() error {
		left, err := filepath.Glob(c.Node(0).HostPath(moved) + "/*/*")
		if err == nil && len(left) > 0 {
			err = fmt.Errorf("there are %q", left)
		}
		return err
	}))
	if _, err := os.Stat(c.Node(0).HostPath(moved)); err != nil {
		t.Errorf("no data were ever there: %v", err)
	}
	t.Run("S3", func(t *testing.T) { run(t, "bucket.txtar", "S3="+c.startBucket(t)) })
}

// startBucket makes the bucket "blobs" in a store that nodes and containers reach, and returns the store's URL.
func (c *cloud) startBucket(t *testing.T) string {
	t.Helper()
	store, err := url.Parse(seaweedfs.Start(t))
	must(t, err)
	client, err := minio.New(store.Host, &minio.Options{Creds: credentials.NewStaticV4(seaweedfs.AccessKey, seaweedfs.SecretKey, "")})
	must(t, err)
	must(t, client.MakeBucket(t.Context(), "blobs", minio.MakeBucketOptions{}))
	way := &httptest.Server{Listener: listen(t, c.gateway()), Config: &http.Server{Handler: &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(store)
		r.Out.Host = r.In.Host // it is signed
	}}}}
	way.Start()
	t.Cleanup(way.Close)
	return way.URL
}

// cmdServers is servers IMAGE COUNT.
func (c *cloud) cmdServers(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: servers IMAGE COUNT")
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	ts.Check(c.WaitFor(ctx, "servers in "+args[0], func() error {
		out, err := c.Node(0).Exec(ctx, "docker", "ps", "--filter", "label=stackato.kind=server", "--format", "{{.Image}}")
		if err == nil && strconv.Itoa(strings.Count(out, args[0])) != args[1] {
			err = fmt.Errorf("they run in:\n%s", out)
		}
		return err
	}))
}
