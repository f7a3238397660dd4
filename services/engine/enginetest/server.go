// Package enginetest starts servers of data services as nodes do, and holds every
// engine to the same promises.
package enginetest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/test/cluster"
)

// Server is one in a container, with data that outlive it.
type Server struct {
	engine.Server
	Process engine.Process
	// Volumes are more directories that the container gets, as docker wants them.
	Volumes []string

	t         *testing.T
	engine    engine.Engine
	data      string
	network   []string // docker's options
	container string
}

// Start starts a server and waits until it answers. Without STACKATO_TEST_SERVICES, the name of the image, the test is
// skipped.
func Start(t *testing.T, e engine.Engine, limits engine.Limits, backend string, volumes ...string) *Server {
	t.Helper()
	s := newServer(t, e)
	o := e.Describe()
	s.Process = engine.Process{Data: "/data", Port: freePort(t), AdminPassword: "adminadmin1234567", Limits: limits, Backend: backend, Script: o.Script}
	s.Volumes = volumes
	s.Server = engine.Server{Host: "127.0.0.1", Port: s.Process.Port, AdminPassword: s.Process.AdminPassword}
	if o.Admin {
		s.Process.AdminPort = freePort(t)
		s.AdminPort = s.Process.AdminPort
	}
	s.Process.Cert, s.Process.Key, s.Process.CA, s.TLS = certificate(t, "127.0.0.1")
	s.Create()
	return s
}

// Script runs a file with bash in the image, without a network, and returns its output.
func Script(t *testing.T, file string) string {
	t.Helper()
	requireImage(t)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	out, err := run(t, []string{"SCRIPT=" + string(text)}, []string{"--rm", "--network", "none"}, `timeout 180 bash -c "$SCRIPT"`)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func requireImage(t *testing.T) {
	t.Helper()
	if os.Getenv("STACKATO_TEST_SERVICES") == "" {
		t.Skip("starts a server: run make test-services, or set STACKATO_TEST_SERVICES to the image of scripts/services")
	}
}

// newServer has a disk, and is removed when the test ends.
func newServer(t *testing.T, e engine.Engine) *Server {
	t.Helper()
	requireImage(t)
	s := &Server{t: t, engine: e, data: t.TempDir(), network: []string{"--network", "host"}}
	disk(t, s.data)
	uid := e.Describe().UID
	if err := os.Chown(s.data, uid, uid); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Remove)
	return s
}

// disk makes a directory a small disk of its own until the test ends.
func disk(t *testing.T, dir string) {
	t.Helper()
	if err := unix.Mount("none", dir, "tmpfs", 0, "size=800m"); err != nil {
		t.Fatalf("mount a disk at %s: %v", dir, err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// FillDisk takes all room that the server's disk has, until free is called.
func (s *Server) FillDisk() (free func()) {
	s.t.Helper()
	name := filepath.Join(s.data, "filler")
	f, err := os.Create(name)
	if err != nil {
		s.t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, unix.ENOSPC) {
		s.t.Fatal(err)
	}
	return func() {
		if err := os.Remove(name); err != nil {
			s.t.Error(err)
		}
	}
}

// Create makes a container with the data there are, and waits until the server answers.
func (s *Server) Create() {
	s.t.Helper()
	s.create()
	s.wait()
}

func (s *Server) create() {
	s.t.Helper()
	o := s.engine.Describe()
	user := fmt.Sprintf("%d:%d", o.UID, o.UID)
	args := append([]string{"--detach", "--user", user, "--volume", s.data + ":/data"}, s.network...)
	for _, v := range s.Volumes {
		args = append(args, "--volume", v)
	}
	if m := s.Process.Limits.MemoryMB; m > 0 {
		args = append(args, "--memory", strconv.Itoa(m)+"m")
	}
	out, err := run(s.t, s.Process.Env(), args, o.Command())
	if err != nil {
		s.t.Fatal(err)
	}
	s.container = strings.TrimSpace(out)
}

// Fails makes a container whose server cannot start, and returns what it says.
func (s *Server) Fails() string {
	s.t.Helper()
	s.create()
	if code := docker(s.t, "wait", s.container); code == "0" {
		s.t.Error("the server ends as if all were well")
	}
	defer s.Remove()
	return s.Logs()
}

// Copy runs a program of copies, which has the directory at /copies.
func (s *Server) Copy(program string, c engine.Copy, disk string) {
	s.t.Helper()
	if _, err := run(s.t, c.Env(), []string{"--rm", "--network", "host", "--user", "2100:2100", "--volume", disk + ":/copies"}, program); err != nil {
		s.t.Fatal(err)
	}
}

// run starts a container of the image as nodes do and returns what docker says.
func run(t *testing.T, env, args []string, program string) (string, error) {
	args = slices.Concat([]string{
		"run", "--read-only", "--tmpfs", "/tmp", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
	}, cluster.Labels(), args)
	for _, v := range env {
		name, _, _ := strings.Cut(v, "=")
		args = append(args, "--env", name) // the value stands in docker's own environment
	}
	cmd := exec.CommandContext(t.Context(), "docker", append(args, os.Getenv("STACKATO_TEST_SERVICES"), "/bin/sh", "-c", "exec "+program)...)
	cmd.Env = append(os.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("docker run %s: %w\n%s%s", program, err, out, &stderr)
	}
	return string(out), nil
}

// wait waits until the server answers.
func (s *Server) wait() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	for {
		err := s.check(ctx)
		if err == nil {
			return
		}
		running := docker(s.t, "inspect", "--format", "{{.State.Running}}", s.container) == "true"
		if !running || ctx.Err() != nil {
			s.t.Fatalf("%s does not answer (runs: %v): %v\n%s", s.engine.Describe().Name, running, err, s.Logs())
		}
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (s *Server) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.engine.Check(ctx, s.Server)
}

// Kill ends the server's processes at once. Create starts another.
func (s *Server) Kill() {
	s.t.Helper()
	docker(s.t, "kill", s.container)
	s.Remove()
}

// Stop ends the server as nodes do, and fails the test if it has to be killed.
func (s *Server) Stop() {
	s.t.Helper()
	docker(s.t, "stop", "--time", "20", s.container)
	if code := docker(s.t, "inspect", "--format", "{{.State.ExitCode}}", s.container); code == "137" {
		s.t.Errorf("%s did not end in 20 seconds after SIGTERM\n%s", s.engine.Describe().Name, s.Logs())
	}
	s.Remove()
}

// Remove removes the container, not the data.
func (s *Server) Remove() {
	if s.container != "" {
		_, _ = command("rm", "--force", "--volumes", s.container)
		s.container = ""
	}
}

// Logs returns the last lines of the server's output.
func (s *Server) Logs() string {
	out, _ := command("logs", "--tail", "40", s.container)
	return string(out)
}

// command runs docker, also when the test is over.
func command(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	return exec.CommandContext(ctx, "docker", args...).CombinedOutput()
}

func docker(t *testing.T, args ...string) string {
	t.Helper()
	out, err := command(args...)
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", args[0], err, out)
	}
	return strings.TrimSpace(string(out))
}

func freePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// certificate makes one as the cluster does for a server, its authority, and the settings of clients that trust it alone.
func certificate(t *testing.T, hosts ...string) (cert, key, ca string, client *tls.Config) {
	t.Helper()
	authority := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: hosts[0]}, NotBefore: authority.NotBefore, NotAfter: authority.NotAfter,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	signer, private := newKey(t), newKey(t)
	sign := func(c *x509.Certificate, public any) string {
		der, err := x509.CreateCertificate(rand.Reader, c, authority, public, signer)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	ca = sign(authority, signer.Public())
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(ca))
	key = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	return sign(template, private.Public()), key, ca, &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
