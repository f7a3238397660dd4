package services

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/test/bench/micro"
)

const rounds = 31 // short ones: the speed of a shared machine drifts

// BenchmarkEngines compares an instance of the plan large with a server of the same image that is started by hand. Both
// use TLS. Ours is called from the network of a bound app, at the address in its credentials; the other from a plain container, at
// its container's address.
func BenchmarkEngines(b *testing.B) {
	for _, e := range engines {
		b.Run(e.name, func(b *testing.B) {
			cloud := micro.Open(b)
			cf := cloud.CF()
			makeNetwork(b)
			image := cloud.Setting("services/image")
			cf.Run("push", "bench-client", "--no-manifest", "--no-route", "-m", "32M", "-p", sample(b))
			plain := startByHand(b, image, "exec sleep infinity")
			for b.Loop() {
				began := time.Now()
				cf.Run("create-service", e.name, "large", "db", "--wait")
				cf.Run("bind-service", "bench-client", "db", "--binding-name", "bench")
				cf.Run("restart", "bench-client")
				app := strings.TrimSpace(docker(b, "ps", "--quiet", "--latest", "--filter", "label=stackato.kind=app"))
				own := reach(b, "", app, containerOf(b, e.name), binding(b, cloud))
				own.ready(e, began)
				began = time.Now()
				rival := startByHand(b, image, e.start)
				hand := reach(b, "hand-", plain, rival, e.name+"://bench:secret@"+inspect(b, rival, ".NetworkSettings.Networks."+network+".IPAddress")+":11999/bench")
				hand.ready(e, began)
				compare(e, own, hand)

				began = time.Now()
				megabytes := number(b, `(\d+)`, hand.shell(e.dump+" >dump && sync dump && wc -c <dump")) / 1e6
				b.ReportMetric(megabytes, "dump-MB")
				b.ReportMetric(megabytes/time.Since(began).Seconds(), "hand-backup-MB/s")
				b.ReportMetric(megabytes/cf.Run("update-service", "db", "-c", `{"backup": true}`, "--wait").Seconds(), "backup-MB/s")
				cf.Run("update-service", "db", "-c", `{"backup": true}`, "--wait") // waits for the test restore that follows a first backup
				restored := cf.Run("create-service", e.name, "large", "copy", "-c", `{"clone": "db", "restore": "latest"}`, "--wait")
				b.ReportMetric(megabytes/restored.Seconds(), "restore-MB/s")
				began = time.Now()
				hand.shell(e.restore + " <dump")
				b.ReportMetric(megabytes/time.Since(began).Seconds(), "hand-restore-MB/s")
				b.ReportMetric(0, "ns/op")
			}
		})
	}
}

// BenchmarkOthers takes the time until the other services can be used, and the memory of their idle servers.
func BenchmarkOthers(b *testing.B) {
	cloud := micro.Open(b)
	cf := cloud.CF()
	makeNetwork(b)
	for b.Loop() {
		for _, service := range []string{"rabbit", "memcached", "mongodb", "filesystem", "harbor"} {
			took := cf.Run("create-service", service, "free", service, "--wait") + cf.Run("create-service-key", service, "bench")
			b.ReportMetric(took.Seconds(), service+"-s")
		}
		for service, start := range others {
			b.ReportMetric(memory(b, containerOf(b, service)), service+"-MiB")
			began := time.Now()
			hand := startByHand(b, cloud.Setting("services/image"), start)
			docker(b, "exec", hand, "timeout", "60", "bash", "-c", "until : </dev/tcp/127.0.0.1/11999; do sleep 0.05; done")
			b.ReportMetric(time.Since(began).Seconds(), "hand-"+service+"-s")
			b.ReportMetric(memory(b, hand), "hand-"+service+"-MiB")
		}
		b.ReportMetric(0, "ns/op")
	}
}

// BenchmarkFailoverByHand takes the pause of writes when the leader of a plain Patroni cluster is killed. TestReplicas in
// test/e2e logs that of the plan replicated.
func BenchmarkFailoverByHand(b *testing.B) {
	image := micro.Open(b).Setting("services/image")
	root, err := filepath.Abs("../../..")
	must(b, err)
	for b.Loop() {
		out := docker(b, "run", "--rm", "--init", "--user", "2101", "--volume", "/tmp", "--workdir", "/tmp", "--volume", root+"/bin/consul:/consul:ro",
			"--volume", root+"/test/bench/services/patroni.sh:/patroni.sh:ro", image, "timeout", "180", "/patroni.sh")
		b.ReportMetric(number(b, `pause (\d+)`, out)/1000, "pause-s")
		b.ReportMetric(0, "ns/op")
	}
}

// server is one side of a comparison.
type server struct {
	b              *testing.B
	prefix         string // of its metrics
	client         string // a process in whose network the clients run
	container, dir string
	env            []string
}

func sample(b *testing.B) string {
	dir, err := filepath.Abs("../../../samples/static")
	must(b, err)
	return dir
}

func inspect(b *testing.B, container, field string) string {
	return strings.TrimSpace(docker(b, "inspect", "--format", "{{"+field+"}}", container))
}

func reach(b *testing.B, prefix, from, container, uri string) server {
	u, err := url.Parse(uri)
	must(b, err)
	u.RawQuery = "sslmode=require"
	password, _ := u.User.Password()
	return server{b, prefix, inspect(b, from, ".State.Pid"), container, b.TempDir(), append(os.Environ(), "CONTAINER="+container, "URI="+u.String(), "HOST="+u.Hostname(), "PORT="+u.Port(),
		"LOGIN="+u.User.Username(), "PASSWORD="+password, "NAME="+strings.TrimPrefix(u.Path, "/"))}
}

func (s server) shell(line string) string {
	s.b.Helper()
	ctx, cancel := context.WithTimeout(s.b.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--net", "--target", s.client, "sh", "-c", line)
	var stderr strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, s.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		s.b.Fatalf("%s: %v\n%s%.2000s", line, err, out, &stderr)
	}
	return string(out)
}

// ready waits for the first query, measures the idle server, and fills it.
func (s server) ready(e engine, began time.Time) {
	s.shell("for i in $(seq 600); do " + e.query + " && exit; sleep 0.1; done; exit 1")
	s.b.ReportMetric(time.Since(began).Seconds(), s.prefix+"first-query-s")
	s.b.ReportMetric(memory(s.b, s.container), s.prefix+"idle-MiB")
	s.shell(e.fill + " && sync")
}

// compare loads both servers in turns, each first every other time, and reports the median of the rounds' ratios with its
// 95 % confidence interval.
func compare(e engine, own, hand server) {
	both := [2]server{own, hand}
	var results [2][]float64
	var ratios []float64
	for _, s := range both {
		s.shell(e.load) // fills the caches
	}
	for round := range rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			results[i] = append(results[i], number(own.b, e.result, both[i].shell(e.load)))
		}
		ratios = append(ratios, results[0][round]/results[1][round])
	}
	for i, s := range both {
		s.b.ReportMetric(median(results[i]), s.prefix+"per-second")
	}
	slices.Sort(ratios)
	margin := int(math.Ceil(0.98 * math.Sqrt(rounds))) // in ranks
	own.b.ReportMetric(ratios[rounds/2], "ratio")
	own.b.ReportMetric(ratios[rounds/2-margin], "ratio-low")
	own.b.ReportMetric(ratios[rounds/2+margin], "ratio-high")
}

func number(b *testing.B, pattern, text string) float64 {
	b.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		b.Fatalf("no %s in:\n%s", pattern, text)
	}
	n, err := strconv.ParseFloat(found[1], 64)
	must(b, err)
	return n
}

func memory(b *testing.B, container string) float64 {
	return number(b, `^([0-9.]+)MiB`, docker(b, "stats", "--no-stream", "--format", "{{.MemUsage}}", container))
}

// containerOf returns the newest server of a service.
func containerOf(b *testing.B, service string) string {
	return strings.TrimSpace(docker(b, "ps", "--quiet", "--latest", "--filter", "label=stackato.kind=server", "--filter", "label=stackato.type="+service))
}

// network is for containers that are started by hand: on the default one the cloud's firewall keeps them apart.
const network = "stackato_bench"

func makeNetwork(b *testing.B) {
	docker(b, "network", "create", network)
	removeLater(b, "network", "rm", network)
}

func removeLater(b *testing.B, args ...string) {
	b.Cleanup(func() {
		if out, err := exec.Command("docker", args...).CombinedOutput(); err != nil {
			b.Errorf("%v: %s", err, out)
		}
	})
}

// startByHand runs a script in the image, in a folder on disk that has a certificate, until the benchmark ends.
func startByHand(b *testing.B, image, script string) (container string) {
	const certificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -keyout key -out cert\n"
	name := fmt.Sprintf("bench-%d", time.Now().UnixNano())
	docker(b, "run", "--detach", "--name", name, "--network", network, "--memory", "512m", "--user", "2101", "--volume", "/tmp", "--workdir", "/tmp", image, "sh", "-ec", certificate+script)
	removeLater(b, "rm", "--force", "--volumes", name)
	return name
}

// binding returns the URI of the newest binding.
func binding(b *testing.B, cloud *micro.Cloud) string {
	b.Helper()
	var list struct {
		Resources []struct {
			GUID string `json:"guid"`
		} `json:"resources"`
	}
	var details struct {
		Credentials struct {
			URI string `json:"uri"`
		} `json:"credentials"`
	}
	const path = "/v3/service_credential_bindings"
	_, err := cloud.Do(b.Context(), http.MethodGet, path+"?type=app&names=bench&order_by=-created_at", nil, &list)
	must(b, err)
	if len(list.Resources) == 0 {
		b.Fatal("there is no binding")
	}
	_, err = cloud.Do(b.Context(), http.MethodGet, path+"/"+list.Resources[0].GUID+"/details", nil, &details)
	must(b, err)
	return details.Credentials.URI
}

func docker(b *testing.B, args ...string) string {
	b.Helper()
	out, err := exec.CommandContext(b.Context(), "docker", args...).CombinedOutput()
	if err != nil {
		b.Fatalf("docker %s: %v\n%s", strings.Join(args[:2], " "), err, out)
	}
	return string(out)
}

func median(list []float64) float64 {
	slices.Sort(list)
	return list[len(list)/2]
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
