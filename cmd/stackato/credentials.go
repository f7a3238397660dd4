package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
)

// credentials are those of a service key.
type credentials struct {
	Host     string `json:"host"`
	Port     int    `json:"port"`
	User     string `json:"user"`
	Password string `json:"password"`
	Name     string `json:"name,omitempty"`
	URI      string `json:"uri,omitempty"`
	scheme   string
}

// key is a service key. It is used by its path in the API, as cf may target another space when the tunnel closes.
type key struct{ service, name, path string }

func createKey(ctx context.Context, service string) (key, error) {
	name := "tunnel-" + strings.ToLower(rand.Text()[:8])
	_, failed := cf(ctx, "create-service-key", service, name, "--wait")
	ctx = context.WithoutCancel(ctx)
	guid, err := cf(ctx, "service-key", service, name, "--guid")
	k := key{service, name, "/v3/service_credential_bindings/" + guid}
	if failed != nil && err == nil {
		k.remove(ctx)
	}
	return k, cmp.Or(failed, err)
}

func (k key) read(ctx context.Context) (credentials, error) {
	var details struct{ Credentials credentials }
	text, err := cf(ctx, "curl", "--fail", k.path+"/details")
	if err == nil {
		err = json.Unmarshal([]byte(text), &details)
	}
	return details.Credentials, err
}

func (k key) remove(ctx context.Context) {
	if _, err := cf(ctx, "curl", "--fail", "-X", "DELETE", k.path); err != nil {
		fmt.Fprintf(os.Stderr, "stackato: %v\nDelete the key yourself: cf delete-service-key %s %s\n", err, k.service, k.name)
	}
}

// at moves the credentials to another address. The server's certificate does not name that one, so clients are told to
// encrypt without checking it; the certificate of the API is checked instead.
func (c credentials) at(local *net.TCPAddr) credentials {
	c.Host, c.Port = local.IP.String(), local.Port
	u, err := url.Parse(c.URI)
	if err != nil || c.URI == "" {
		return c
	}
	query := u.Query()
	switch u.Scheme {
	case "postgres":
		query = url.Values{"sslmode": {"require"}}
	case "mongodb":
		query.Set("tlsInsecure", "true")
		query.Set("directConnection", "true")
	}
	u.Host, u.RawQuery = local.String(), query.Encode()
	c.URI, c.scheme = u.String(), u.Scheme
	return c
}

// env passes the credentials to a program. Other users of the machine could read its command line.
func (c credentials) env() []string {
	port := strconv.Itoa(c.Port)
	return append(map[string][]string{
		"postgres": {"PGHOST=" + c.Host, "PGPORT=" + port, "PGUSER=" + c.User, "PGPASSWORD=" + c.Password, "PGDATABASE=" + c.Name, "PGSSLMODE=require"},
		"mysql":    {"MYSQL_PWD=" + c.Password},
		"rediss":   {"REDISCLI_AUTH=" + c.Password},
	}[c.scheme],
		"SERVICE_URL="+c.URI, "SERVICE_HOST="+c.Host, "SERVICE_PORT="+port, "SERVICE_USER="+c.User, "SERVICE_PASSWORD="+c.Password, "SERVICE_NAME="+c.Name)
}
