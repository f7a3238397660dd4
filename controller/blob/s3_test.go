package blob

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/minio/minio-go/v7"

	"github.com/stackato/stackato/test/moto"
	"github.com/stackato/stackato/test/seaweedfs"
	"github.com/stackato/stackato/wire/dataservice"
)

// s3Server is a store, and a way to it that can be disturbed.
type s3Server struct {
	address *url.URL
	key     *url.Userinfo
	disturb atomic.Value // func(http.ResponseWriter, *http.Request) bool: whether it has answered
}

// newS3Server uses the server at http://[ACCESS_KEY:SECRET_KEY@]HOST:PORT.
func newS3Server(t *testing.T, address string) *s3Server {
	t.Helper()
	s := &s3Server{key: url.UserPassword(seaweedfs.AccessKey, seaweedfs.SecretKey)} // moto takes any
	server, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	if server.User != nil {
		s.key, server.User = server.User, nil
	}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(server)
		r.Out.Host = r.In.Host // it is signed
	}, Transport: &http.Transport{DisableKeepAlives: true}}
	way := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f, _ := s.disturb.Load().(func(http.ResponseWriter, *http.Request) bool); f == nil || !f(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(way.Close)
	s.address, _ = url.Parse(way.URL)
	return s
}

// bucket makes a new one.
func (s *s3Server) bucket(t *testing.T) *S3 {
	t.Helper()
	secret, _ := s.key.Password()
	b, err := NewS3(S3Config{
		Endpoint: s.address.String(), Bucket: "b-" + uuid.NewString(), Prefix: "cluster/", AccessKey: s.key.Username(), SecretKey: secret,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.transport.CloseIdleConnections)
	if err := b.core.MakeBucket(t.Context(), b.cfg.Bucket, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	return b
}

// keys are all of the bucket, but for folders.
func (s *S3) keys(t *testing.T) (out []string) {
	t.Helper()
	for o := range s.core.ListObjectsIter(t.Context(), s.cfg.Bucket, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			t.Fatal(o.Err)
		}
		if !strings.HasSuffix(o.Key, "/") {
			out = append(out, o.Key)
		}
	}
	return out
}

// withStores makes two controllers that use them; both vote.
func withStores(t *testing.T, stores *Stores) (a, b *Cluster) {
	t.Helper()
	m := newMesh(t, 2, 2)
	for _, c := range m.nodes {
		c.cfg.Stores = func() Stores { return *stores }
		c.peers = places{c.peers.(places).Peers, c.cfg.Stores}
	}
	return m.nodes["a"], m.nodes["b"]
}

func held(t *testing.T, d *Dir) (n int) {
	t.Helper()
	if err := d.List(t.Context(), func(Info) bool { n++; return true }); err != nil {
		t.Fatal(err)
	}
	return n
}

func always(string) bool { return true }

func TestS3(t *testing.T) {
	if address := os.Getenv("STACKATO_TEST_S3"); address != "" {
		testS3(t, newS3Server(t, address))
		return
	}
	t.Run("moto", func(t *testing.T) { testS3(t, newS3Server(t, moto.Start(t))) })
	t.Run("SeaweedFS", func(t *testing.T) { testS3(t, newS3Server(t, seaweedfs.Start(t))) })
}

func testS3(t *testing.T, s *s3Server) {
	t.Helper()
	for name, test := range map[string]func(*testing.T, *s3Server){
		"two controllers": s3TwoControllers, "moves": s3Moves, "sweep": s3Sweep, "disturbed": s3Disturbed,
	} {
		t.Run(name, func(t *testing.T) {
			s.disturb.Store(func(http.ResponseWriter, *http.Request) bool { return false })
			test(t, s)
		})
	}
}

// TestRepositoryKeys: other nodes get the keys that were set for the store, and never those of the controller's machine.
func TestRepositoryKeys(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "controller")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "controller")
	for key, want := range map[string]string{"": dataservice.MachineKeys, "set": "AWS_ACCESS_KEY_ID=set AWS_SECRET_ACCESS_KEY=set"} {
		s, err := NewS3(S3Config{Region: "eu-west-1", Bucket: "blobs", Prefix: "c/", AccessKey: key, SecretKey: key})
		if err != nil {
			t.Fatal(err)
		}
		url, env := s.Repository("backups/db")
		if url != "https://s3.eu-west-1.amazonaws.com/blobs/c/backups/db" || strings.Join(env, " ") != want+" AWS_DEFAULT_REGION=eu-west-1" {
			t.Errorf("key %q: %s, %q", key, url, env)
		}
	}
}

func s3TwoControllers(t *testing.T, s *s3Server) {
	store := s.bucket(t)
	a, b := withStores(t, &Stores{New: store})
	content := random(300_000)
	blob := mustPut(t, a, content)
	mustPut(t, b, content) // the copy is young: it is not uploaded again
	if keys := store.keys(t); len(keys) != 1 || !strings.HasPrefix(keys[0], "cluster/"+blob.Digest+"/") {
		t.Errorf("keys: %v", keys)
	}
	for _, c := range []*Cluster{a, b} {
		if err := c.moveUp(t.Context(), store, always, 0); err != nil || held(t, c.local) != 0 {
			t.Fatalf("%d blobs are on the disk, %v", held(t, c.local), err)
		}
		if got, err := read(t, c, blob.Digest); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		if info, err := c.Stat(t.Context(), blob.Digest); err != nil || info.Blob != blob || time.Since(info.Put) > time.Hour {
			t.Errorf("%+v, %v", info, err)
		}
		r, size, done, err := openAt(t.Context(), c, blob.Digest) // as for resource_matches
		if err != nil {
			t.Fatal(err)
		}
		part := make([]byte, 10)
		if _, err := r.ReadAt(part, size-10); err != nil || !bytes.Equal(part, content[len(content)-10:]) {
			t.Errorf("the end reads %x, %v", part, err)
		}
		done()
		if _, err := c.Stat(t.Context(), name([]byte("other")).Digest); !errors.Is(err, ErrNotFound) {
			t.Errorf("%v, want not found", err)
		}
		if n := held(t, c.local); n != 0 {
			t.Errorf("reading left %d blobs on the disk", n)
		}
	}
	if err := store.Check(t.Context()); err != nil || len(store.keys(t)) != 1 {
		t.Errorf("%v, keys: %v", err, store.keys(t))
	}
}

// s3Moves goes from the disks to a store, to another store, and back.
func s3Moves(t *testing.T, s *s3Server) {
	one, two := s.bucket(t), s.bucket(t)
	var now Stores
	a, b := withStores(t, &now)
	content := random(100_000)
	blob := mustPut(t, a, content)
	n := &names{live: func() (map[string]Blob, error) { return lives(blob), nil }}
	k := keeper{dir: b.local, missing: map[string]bool{}}
	if _, _, err := n.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, stores := range []Stores{{New: one}, {New: two, Old: []*S3{one}}, {Old: []*S3{two}}, {}} {
		now = stores
		if got, err := read(t, a, blob.Digest); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("before the move: %d bytes, %v", len(got), err)
		}
		for _, c := range []*Cluster{a, b} {
			k.dir = c.local
			if err := c.repairAll(t.Context(), &k, n); err != nil {
				t.Fatal(err)
			}
			if now.New != nil { // young blobs stay on the disk for a while
				if err := c.moveUp(t.Context(), now.New, n.Has, 0); err != nil {
					t.Fatal(err)
				}
			}
			if want := now.New == nil; held(t, c.local) == 1 != want {
				t.Errorf("%+v: on the disk: %v, want %v", now, !want, want)
			}
		}
	}
	if got, err := read(t, b, blob.Digest); err != nil || !bytes.Equal(got, content) {
		t.Errorf("at the end: %d bytes, %v", len(got), err)
	}
}

func s3Sweep(t *testing.T, s *s3Server) {
	store := s.bucket(t)
	a, _ := withStores(t, &Stores{New: store})
	live, garbage := mustPut(t, a, []byte("live")), mustPut(t, a, []byte("garbage"))
	upload := func(key string) {
		text := strings.NewReader("live")
		if strings.HasSuffix(key, "/") {
			text.Reset("")
		}
		if _, err := store.core.PutObject(t.Context(), store.cfg.Bucket, key, text, text.Size(), "", "", minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	upload(store.folder(live.Digest) + "again")
	upload("cluster/notes.txt")
	upload(store.folder(live.Digest)) // an entry for a folder, as some stores have them
	upload("another cluster/" + garbage.Digest + "/x")
	isLive := func(digest string) bool { return digest == live.Digest }
	if n, err := store.sweep(t.Context(), isLive, time.Hour); n != 0 || err != nil {
		t.Errorf("%d young copies were removed, %v", n, err)
	}
	if n, err := store.sweep(t.Context(), isLive, -time.Hour); n != 2 || err != nil { // as in an hour
		t.Errorf("%d copies were removed, %v; want 2", n, err)
	}
	keys := store.keys(t)
	if len(keys) != 3 || !slices.ContainsFunc(keys, func(k string) bool { return strings.HasPrefix(k, store.folder(live.Digest)) }) {
		t.Errorf("left: %v", keys)
	}
}

// s3Disturbed has a store that refuses, stalls, or goes away in the middle.
func s3Disturbed(t *testing.T, s *s3Server) {
	store := s.bucket(t)
	a, b := withStores(t, &Stores{New: store})
	blob := mustPut(t, a, random(1<<20))
	if err := a.moveUp(t.Context(), store, always, 0); err != nil {
		t.Fatal(err)
	}
	cut := func(w http.ResponseWriter) {
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			c.Close()
		}
	}
	for name, disturb := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"refuses": func(w http.ResponseWriter, _ *http.Request) bool { w.WriteHeader(http.StatusForbidden); return true },
		"overloaded": func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(http.StatusServiceUnavailable)
			return true
		},
		"gone": func(w http.ResponseWriter, _ *http.Request) bool { cut(w); return true },
		"gone in the middle": func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.Method == http.MethodPut:
				_, _ = io.CopyN(io.Discard, r.Body, 1000)
			case r.Method == http.MethodGet && strings.Contains(r.URL.Path, blob.Digest):
				w.Header().Set("Content-Length", "1048576")
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				_, _ = w.Write(make([]byte, 1000))
				_ = http.NewResponseController(w).Flush()
			default:
				return false
			}
			cut(w)
			return true
		},
		"slow": func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodGet && !strings.Contains(r.URL.Path, blob.Digest) {
				return false
			}
			_, _ = io.Copy(io.Discard, r.Body) // else nobody notices that the client went
			<-r.Context().Done()
			return true
		},
	} {
		a.cfg.Stall, b.cfg.Stall = 500*time.Millisecond, 500*time.Millisecond
		s.disturb.Store(disturb)
		if _, err := a.Put(t.Context(), strings.NewReader(name+string(random(1<<20))), Unlimited); !errors.Is(err, ErrQuorum) {
			t.Errorf("%s: put: %v", name, err)
		}
		if _, err := read(t, b, blob.Digest); err == nil || errors.Is(err, ErrNotFound) {
			t.Errorf("%s: read: %v, want an error that does not say that there is none", name, err)
		}
		s.disturb.Store(func(http.ResponseWriter, *http.Request) bool { return false })
		if keys := store.keys(t); len(keys) != 1 {
			t.Errorf("%s: half an upload was left: %v", name, keys)
		}
		for _, c := range []*Cluster{a, b} {
			c.cfg.Stall = time.Minute
			if _, err := read(t, c, blob.Digest); err != nil {
				t.Errorf("%s: read afterwards: %v", name, err)
			}
		}
	}
}
