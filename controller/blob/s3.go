package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/stackato/stackato/wire/dataservice"
)

// ErrStore means that an S3 store refused or did not answer: whether it has the
// blob is not known.
var ErrStore = errors.New("the S3 store of blobs does not do its work")

// S3Config names a place in an S3-compatible store.
type S3Config struct {
	Endpoint string // URL; "" is AWS
	Region   string
	Bucket   string
	Prefix   string // of all keys, "" or with a slash at its end; no two clusters share one
	// AccessKey and SecretKey; "" means the environment's, else those of the
	// machine's role.
	AccessKey, SecretKey string
}

// S3 keeps blobs in a bucket, as PREFIX/DIGEST/ID. Each upload has an ID of its
// own: one controller can remove an old copy while another one uploads the same
// content, and nothing has to be locked.
type S3 struct {
	cfg       S3Config
	core      minio.Core
	transport *http.Transport
}

const (
	s3Retries  = 3
	s3RoleWait = 5 * time.Second
)

// NewS3 returns the place; it connects to nothing.
func NewS3(cfg S3Config) (*S3, error) {
	endpoint, err := url.Parse(cmp.Or(cfg.Endpoint, "https://s3."+cfg.Region+".amazonaws.com"))
	if err != nil {
		return nil, err
	}
	keys := credentials.NewStaticV4(cfg.AccessKey, cfg.SecretKey, "")
	if cfg.AccessKey == "" {
		keys = credentials.NewChainCredentials([]credentials.Provider{
			&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{Client: &http.Client{Timeout: s3RoleWait}},
		})
	}
	secure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	core, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: keys, Secure: secure, Transport: transport, Region: cmp.Or(cfg.Region, "us-east-1"), MaxRetries: s3Retries,
	})
	if err != nil {
		return nil, err
	}
	core.SetS3EnableDualstack(false) // gateway endpoints of a VPC may not know it
	return &S3{cfg, *core, transport}, nil
}

// Repository returns where a program other than this one keeps what is no blob, as the
// URL of a folder, and the variables by which S3 clients find their keys. It never returns the keys of this machine's role.
func (s *S3) Repository(folder string) (url string, env []string) {
	env = []string{dataservice.MachineKeys}
	if s.cfg.AccessKey != "" {
		env = []string{"AWS_ACCESS_KEY_ID=" + s.cfg.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s.cfg.SecretKey}
	}
	return s.core.EndpointURL().JoinPath(s.cfg.Bucket, s.cfg.Prefix, folder).String(), append(env, "AWS_DEFAULT_REGION="+cmp.Or(s.cfg.Region, "us-east-1"))
}

// id names the place among the peers of a [Cluster].
func (s *S3) id() PeerID { return PeerID("s3://" + s.cfg.Bucket + "/" + s.cfg.Prefix) }

func (s *S3) folder(digest string) string { return s.cfg.Prefix + digest + "/" }

// digest is the one that a key names, "" for what is no copy of a blob: stores
// that keep files list their folders, too.
func (s *S3) digest(key string) string {
	digest, id, _ := strings.Cut(strings.TrimPrefix(key, s.cfg.Prefix), "/")
	if id == "" || !ValidDigest(digest) {
		return ""
	}
	return digest
}

func storeError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrStore, err)
}

// newest finds the copy that was uploaded last.
func (s *S3) newest(ctx context.Context, digest string) (minio.ObjectInfo, error) {
	var out minio.ObjectInfo
	for o := range s.core.ListObjectsIter(ctx, s.cfg.Bucket, minio.ListObjectsOptions{Prefix: s.folder(digest), Recursive: true}) {
		if o.Err != nil {
			return out, storeError(o.Err)
		}
		if s.digest(o.Key) != "" && (out.Key == "" || newer(o, out) < 0) {
			out = o
		}
	}
	if out.Key == "" {
		return out, errors.Join(context.Cause(ctx), notFound(digest))
	}
	return out, nil
}

// newer orders copies of a blob, the newest first. All controllers see the same
// order.
func newer(a, b minio.ObjectInfo) int {
	return cmp.Or(b.LastModified.Compare(a.LastModified), cmp.Compare(a.Key, b.Key))
}

func (s *S3) has(ctx context.Context, digest string) (Info, error) {
	o, err := s.newest(ctx, digest)
	return Info{Blob: Blob{Digest: digest, Size: o.Size}, Put: o.LastModified}, err
}

func (s *S3) get(ctx context.Context, digest string) (io.ReadCloser, error) {
	o, err := s.newest(ctx, digest)
	if err != nil {
		return nil, err
	}
	r, _, _, err := s.core.GetObject(ctx, s.cfg.Bucket, o.Key, minio.GetObjectOptions{})
	return r, storeError(err)
}

// put uploads the blob, unless there is a copy that no sweep will take for a
// long time. It is one request: what is cut off leaves nothing behind, and the
// store compares the content with the digest.
func (s *S3) put(ctx context.Context, b Blob, r io.Reader) error {
	there, err := s.newest(ctx, b.Digest)
	if err == nil && time.Since(there.LastModified) < DefaultGrace/2 {
		return nil
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	_, err = s.core.PutObject(ctx, s.cfg.Bucket, s.folder(b.Digest)+uuid.NewString(), r, b.Size, "", b.Digest,
		minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true}) // it is given
	return storeError(err)
}

// sweep removes what was uploaded longer than grace ago and either is not live
// or has a newer copy. It returns how many copies it removed.
func (s *S3) sweep(ctx context.Context, live func(digest string) bool, grace time.Duration) (removed int, err error) {
	before := time.Now().Add(-grace)
	var copies []minio.ObjectInfo // of one blob
	settle := func() error {
		slices.SortFunc(copies, newer)
		for i, o := range copies {
			if !o.LastModified.Before(before) || i == 0 && live(s.digest(o.Key)) {
				continue
			}
			if err := s.core.RemoveObject(ctx, s.cfg.Bucket, o.Key, minio.RemoveObjectOptions{}); err != nil {
				return storeError(err)
			}
			removed++
		}
		copies = copies[:0]
		return nil
	}
	for o := range s.core.ListObjectsIter(ctx, s.cfg.Bucket, minio.ListObjectsOptions{Prefix: s.cfg.Prefix, Recursive: true}) {
		switch digest := s.digest(o.Key); {
		case o.Err != nil:
			return removed, storeError(o.Err)
		case digest == "":
			continue
		case len(copies) > 0 && digest != s.digest(copies[0].Key):
			if err := settle(); err != nil {
				return removed, err
			}
		}
		copies = append(copies, o)
	}
	return removed, settle()
}

// Check uploads a few bytes, finds them and removes them: all that controllers
// need to be allowed.
func (s *S3) Check(ctx context.Context) error {
	key := s.cfg.Prefix + "check/" + uuid.NewString()
	text := strings.NewReader("kato inspect\n")
	if _, err := s.core.PutObject(ctx, s.cfg.Bucket, key, text, text.Size(), "", "", minio.PutObjectOptions{}); err != nil {
		return fmt.Errorf("upload: %w", err)
	}
	for o := range s.core.ListObjectsIter(ctx, s.cfg.Bucket, minio.ListObjectsOptions{Prefix: key}) {
		if o.Err != nil {
			return fmt.Errorf("list: %w", o.Err)
		}
	}
	if err := s.core.RemoveObject(ctx, s.cfg.Bucket, key, minio.RemoveObjectOptions{}); err != nil {
		return fmt.Errorf("remove: %w", err)
	}
	return nil
}
