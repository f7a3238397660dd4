package cluster

import (
	"encoding/base64"
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/stackato/stackato/wire/rpcerr"
)

// blobKeys are those of the place where blobs are kept.
type blobKeys struct{ *core }

// BlobStore is a place in an S3-compatible store.
type BlobStore struct {
	Bucket, Prefix, Region string
	Endpoint               string // URL; "" is AWS
}

// onDisks stands for the controllers' disks in the list of blob stores.
const onDisks = "disks"

var (
	bucketName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`) })
	blobPrefix = regexp.MustCompile(`^([A-Za-z0-9_.-]+(/[A-Za-z0-9_.-]+)*)?$`)
	regionName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9-]{1,40}$`) })
)

const maxBlobStores = 4

// ParseBlobStores reads the setting cloud/blobs: places with spaces between
// them. New blobs go to the first, and the others are read until all is moved.
// disks says that new ones go to the controllers' disks.
func ParseBlobStores(text string) (stores []BlobStore, disks bool, err error) {
	places := strings.Fields(text)
	if len(places) > maxBlobStores {
		return nil, false, rpcerr.New(rpcerr.Invalid, "%s names %d places, at most %d are taken", SettingBlobs, len(places), maxBlobStores)
	}
	if len(places) == 0 || places[0] == onDisks {
		disks, places = true, places[min(1, len(places)):]
	}
	for _, place := range places {
		s, err := parseBlobStore(place)
		if err != nil {
			return nil, false, err
		}
		stores = append(stores, s)
	}
	return stores, disks, nil
}

func parseBlobStore(place string) (BlobStore, error) {
	const hint = "write s3://BUCKET/PREFIX?region=eu-west-1, for other stores than AWS with &endpoint=https://HOST:PORT"
	u, err := url.Parse(place)
	if err != nil || u.Scheme != "s3" || u.User != nil { // not the value: it may hold a key
		return BlobStore{}, rpcerr.New(rpcerr.Invalid, "%s has a place that is none; keys belong into %s", SettingBlobs, blobKey).WithHint("%s", hint)
	}
	q := u.Query()
	s := BlobStore{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/"), Region: q.Get("region"), Endpoint: q.Get("endpoint")}
	q.Del("region")
	q.Del("endpoint")
	problem := ""
	switch {
	case !bucketName().MatchString(s.Bucket):
		problem = "the bucket's name is none"
	case !blobPrefix.MatchString(s.Prefix):
		problem = "the prefix has other characters than letters, digits, _, ., - and /"
	case len(q) > 0:
		problem = "only region and endpoint may follow the question mark"
	case s.Region == "" && s.Endpoint == "":
		problem = "the region is missing"
	case s.Region != "" && !regionName().MatchString(s.Region):
		problem = "the region's name is none"
	case s.Endpoint != "" && !isServer(s.Endpoint):
		problem = "the endpoint is no address such as https://HOST:PORT"
	}
	if problem != "" {
		return BlobStore{}, rpcerr.New(rpcerr.Invalid, "%s: %s", SettingBlobs, problem).WithHint("%s", hint)
	}
	return s, nil
}

// isServer says whether the text is the address of a server and no more.
func isServer(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && u.User == nil &&
		strings.Trim(u.Path, "/") == "" && u.RawQuery == "" && u.Fragment == ""
}

func checkBlobStores(value json.RawMessage) error {
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		return rpcerr.New(rpcerr.Invalid, "%s is a text", SettingBlobs)
	}
	_, _, err := ParseBlobStores(text)
	return err
}

func checkBlobKey(value json.RawMessage) error {
	var text string
	err := json.Unmarshal(value, &text)
	access, secret, _ := strings.Cut(text, ":")
	if err != nil || text != "" && (access == "" || secret == "" || strings.ContainsAny(text, " \t\r\n")) {
		return rpcerr.New(rpcerr.Invalid, "%s is no ACCESS_KEY:SECRET_KEY", blobKey).WithHint("kato config set --string %s - < FILE, so that no shell remembers it", blobKey)
	}
	return nil
}

// sealSetting returns the value as only controllers can read it: a JSON text
// again. It was checked; "" stays.
func (c blobKeys) sealSetting(key string, value []byte) []byte {
	if string(value) == `""` {
		return value
	}
	out, _ := json.Marshal(base64.StdEncoding.EncodeToString(c.ring.Seal(value, []byte("setting/"+key)))) // a text
	return out
}

// BlobKey returns the key for the blob stores, "" if none is set.
func (c blobKeys) BlobKey() (access, secret string, err error) {
	var text string
	if err := json.Unmarshal(certifier(c).Setting(blobKey), &text); err != nil || text == "" {
		return "", "", err
	}
	sealed, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return "", "", err
	}
	plain, err := c.ring.Open(sealed, []byte("setting/"+blobKey))
	if err != nil {
		return "", "", err
	}
	if err := json.Unmarshal(plain, &text); err != nil {
		return "", "", err
	}
	access, secret, _ = strings.Cut(text, ":")
	return access, secret, nil
}
