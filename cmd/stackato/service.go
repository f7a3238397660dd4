package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// callWithin bounds a cf command, and the wait for an answer of the API.
const callWithin = 2 * time.Minute

// cf runs the Cloud Foundry client and returns its output.
func cf(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callWithin)
	defer cancel()
	cmd := exec.CommandContext(ctx, "cf", args...)
	cmd.Env = append(os.Environ(), "CF_COLOR=false", "CF_TRACE=false")
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", errors.New("cf is not on the PATH: install version 8 of the Cloud Foundry client")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("cf %s: %s", args[0], cmp.Or(strings.TrimSpace(string(exit.Stderr)), exit.String()))
	}
	return strings.TrimSpace(string(out)), err
}

// service is a service instance in the space that cf targets.
type service struct {
	url string // in the API
	tls *tls.Config

	mu      sync.Mutex
	token   string
	fetched time.Time
}

func findService(ctx context.Context, name string) (*service, error) {
	guid, err := cf(ctx, "service", name, "--guid")
	if err != nil {
		return nil, err
	}
	home, _ := os.UserHomeDir() // without one, cf has failed or CF_HOME is set
	text, err := os.ReadFile(filepath.Join(cmp.Or(os.Getenv("CF_HOME"), home), ".cf", "config.json"))
	var config struct {
		Target      string
		SSLDisabled bool // by cf login --skip-ssl-validation
	}
	if err == nil {
		err = json.Unmarshal(text, &config)
	}
	if err != nil {
		return nil, fmt.Errorf("read the settings of cf: %w", err)
	}
	return &service{url: config.Target + "/v3/service_instances/" + guid, tls: &tls.Config{InsecureSkipVerify: config.SSLDisabled}}, nil
}

// header authorizes a request. A tunnel outlives tokens, so cf is asked again after a minute.
func (s *service) header(ctx context.Context) (http.Header, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.fetched) > time.Minute {
		token, err := cf(ctx, "oauth-token")
		if err != nil {
			return nil, err
		}
		s.token, s.fetched = token, time.Now()
	}
	return http.Header{"Authorization": {s.token}}, nil
}

// refusal is what the API says in an answer that is an error.
func refusal(answer *http.Response) error {
	var body struct{ Errors []struct{ Detail string } }
	if json.NewDecoder(io.LimitReader(answer.Body, 1<<20)).Decode(&body) == nil && len(body.Errors) > 0 {
		return errors.New(body.Errors[0].Detail)
	}
	return fmt.Errorf("the API answers %s", answer.Status)
}
