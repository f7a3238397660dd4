package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/test/cluster"
)

// instance is a machine as EC2 makes them, played by QEMU: it has a metadata
// service, disks that look like EBS volumes, and always the same address.
type instance struct {
	t          *testing.T
	user, key  string // who can log in, and the file with the private key
	ssh, https string // where the machine's ports 22 and 443 are reached
	console    string
	monitor    io.Writer
	process    *exec.Cmd
}

// requireInstances skips the test where no machine can be played.
func requireInstances(t *testing.T) {
	t.Helper()
	cluster.Require(t)
	if os.Getenv("STACKATO_TEST_LONG") != "1" {
		t.Skip("makes and boots machines: set STACKATO_TEST_LONG=1")
	}
	for _, program := range []string{"packer", "qemu-system-x86_64", "qemu-img", "mmdebstrap", "mcopy", "sgdisk", "mkfs.vfat"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is missing: scripts/packages packer qemu-system-x86 ovmf qemu-utils mmdebstrap dosfstools mtools gdisk", program)
		}
	}
}

// startInstance boots a machine from the first disk and ends it with the test.
func startInstance(t *testing.T, userData string, disks ...string) *instance {
	t.Helper()
	dir := t.TempDir()
	m := &instance{t: t, user: "admin", key: filepath.Join(dir, "key"), ssh: freeAddress(t), https: freeAddress(t), console: filepath.Join(dir, "console")}
	shell(t, `ssh-keygen -q -t ed25519 -N '' -f "$1"`, m.key)
	public, err := os.ReadFile(m.key + ".pub")
	must(t, err)
	id := fmt.Sprintf("%08x", rand.Uint32())
	service := httptest.NewServer(metadata(map[string]string{
		"meta-data":                             "instance-id\nplacement/\npublic-keys/",
		"meta-data/instance-id":                 "i-" + id,
		"meta-data/placement":                   "availability-zone",
		"meta-data/placement/availability-zone": "eu-west-1a",
		"meta-data/public-keys":                 "0=test",
		"meta-data/public-keys/0/openssh-key":   string(public),
		"dynamic/instance-identity":             "document",
		"dynamic/instance-identity/document":    `{"region": "eu-west-1"}`,
		"user-data":                             userData,
	}))
	t.Cleanup(service.Close)
	// QEMU runs it for each connection to the metadata service.
	pipe := filepath.Join(dir, "pipe")
	host, port, _ := net.SplitHostPort(service.Listener.Addr().String())
	must(t, os.WriteFile(pipe, []byte("#!/bin/bash\nexec 3<>/dev/tcp/"+host+"/"+port+"\ncat <&3 &\nexec cat >&3\n"), 0o700))

	serial := "ec2" + id[3:] + "-0000-4000-8000-0000" + id
	args := []string{
		"-smp", "2", "-m", "3072", "-bios", "/usr/share/ovmf/OVMF.fd",
		"-display", "none", "-serial", "file:" + m.console, "-monitor", "stdio", "-smbios", "type=1,serial=" + serial + ",uuid=" + serial,
		// Wide enough for the address of the metadata service and one that is private.
		"-nic", "user,model=virtio,net=160.0.0.0/4,host=172.16.0.2,dns=172.16.0.3,dhcpstart=172.16.0.15,guestfwd=tcp:169.254.169.254:80-cmd:" + pipe +
			",hostfwd=tcp:" + m.ssh + "-:22,hostfwd=tcp:" + m.https + "-:443",
	}
	args = append(args, processor()...)
	for i, disk := range disks {
		args = append(args, "-drive", fmt.Sprintf("file=%s,if=none,id=disk%d", disk, i), "-device", fmt.Sprintf("nvme,drive=disk%d,serial=vol%d", i, i))
	}
	m.process = exec.Command("qemu-system-x86_64", args...)
	m.process.Stderr = os.Stderr
	m.monitor, err = m.process.StdinPipe()
	must(t, err)
	must(t, m.process.Start())
	t.Cleanup(func() {
		if t.Failed() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			if logs, err := m.run(ctx, "journalctl -u stackato-agent -n 60; tail -n 20 /var/lib/stackato/*/*.log || true"); err == nil {
				t.Log(logs)
			}
			said, _ := os.ReadFile(m.console)
			t.Logf("the machine's console ends with:\n%s", said[max(0, len(said)-4000):])
		}
		m.terminate()
	})
	return m
}

// processor is the machine's own by KVM, if that stands on real virtualization: what
// nested machines may have instead boots no firmware. A played one has no AVX, which
// would be slower than the code that does without. It claims to be an Atom: Linux then reads
// the time from the TSC, five times as fast, and needs no page table isolation.
func processor() []string {
	for _, module := range []string{"kvm_intel", "kvm_amd"} {
		if _, err := os.Stat("/sys/module/" + module); err == nil {
			return []string{"-accel", "kvm", "-cpu", "host"}
		}
	}
	return []string{"-accel", "tcg,thread=multi", "-cpu", "qemu64,vendor=GenuineIntel,family=6,model=28,stepping=10"}
}

// metadata is the service of that name, version 2.
func metadata(texts map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, path, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/") // without the version
		text, found := texts[path]
		switch {
		case r.Method == http.MethodPut && path == "api/token":
			_, _ = io.WriteString(w, "token")
		case r.Header.Get("X-Aws-Ec2-Metadata-Token") != "token":
			w.WriteHeader(http.StatusUnauthorized)
		case !found || text == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			_, _ = io.WriteString(w, text)
		}
	}
}

// freeAddress returns one that no other test can have at the same time.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", fmt.Sprintf("127.%d.%d.%d:0", 1+rand.N(250), rand.N(250), 1+rand.N(250)))
	must(t, err)
	defer l.Close()
	return l.Addr().String()
}

// terminate ends the machine at once.
func (m *instance) terminate() {
	_ = m.process.Process.Kill()
	_ = m.process.Wait()
}

// stop shuts the machine down, as EC2 does.
func (m *instance) stop() {
	m.t.Helper()
	_, err := io.WriteString(m.monitor, "system_powerdown\n")
	must(m.t, err)
	ended := time.AfterFunc(2*time.Minute, func() { _ = m.process.Process.Kill() })
	defer ended.Stop()
	if err := m.process.Wait(); err != nil {
		m.t.Fatalf("the machine did not shut down: %v", err)
	}
}

// run types a line as root.
func (m *instance) run(ctx context.Context, line string) (string, error) {
	return m.feed(ctx, nil, line)
}

// feed types a line that reads a file.
func (m *instance) feed(ctx context.Context, file io.Reader, line string) (string, error) {
	host, port, _ := net.SplitHostPort(m.ssh)
	cmd := exec.CommandContext(ctx, "ssh", "-i", m.key, "-p", port, "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
		"-o", "LogLevel=ERROR", "-o", "ConnectTimeout=120", m.user+"@"+host, "sudo sh -ec '"+line+"'")
	cmd.Stdin = file
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return string(out), err
}

// cloud waits until the machine is one, and returns it for the real cf.
func (m *instance) cloud(ctx context.Context) *cloud {
	m.t.Helper()
	root, err := filepath.Abs("../..")
	must(m.t, err)
	c := &cloud{Cluster: new(cluster.Cluster), root: root, router: m.https, caFile: filepath.Join(m.t.TempDir(), "ca.crt")}
	c.proxy = c.startProxy(m.t)
	began := time.Now()
	must(m.t, c.WaitFor(ctx, "the machine to have a first log-in", func() error {
		said, err := m.run(ctx, "cat /var/lib/stackato/admin.txt && cat /var/lib/stackato/router-ca.crt")
		if err != nil {
			return err
		}
		_, said, _ = strings.Cut(said, "password: ")
		password, ca, found := strings.Cut(said, "\n")
		if !found || !strings.Contains(ca, "END CERTIFICATE") {
			return errors.New("they are not written yet")
		}
		c.password = strings.TrimSpace(password)
		return os.WriteFile(c.caFile, []byte(ca), 0o600)
	}))
	must(m.t, c.WaitFor(ctx, "the API to answer", func() error { return c.wants(ctx, "https://api."+domain+"/v3", 200, nil) }))
	m.t.Logf("the API answers %s after the boot began", time.Since(began).Round(time.Second))
	must(m.t, c.WaitFor(ctx, "the machine to do all it should", func() error {
		_, err := m.run(ctx, "kato status")
		return err
	}))
	return c
}

// shell runs a script that must succeed.
func shell(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", append([]string{"-euc", script, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return string(out)
}
