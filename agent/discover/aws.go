package discover

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
)

const (
	awsTimeout   = 20 * time.Second
	maxAWSAnswer = 4 << 20 // bytes
)

// logIn finds the machine's own credentials.
func logIn(ctx context.Context, options ...func(*config.LoadOptions) error) (aws.Config, aws.Credentials, error) {
	cfg, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return cfg, aws.Credentials{}, err
	}
	credentials, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		err = fmt.Errorf("%w; does the machine have an instance profile?", err)
	}
	return cfg, credentials, err
}

// Keys returns the machine's own credentials as variables for clients of AWS. Those of an instance profile expire after some hours.
func Keys(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, awsTimeout)
	defer cancel()
	_, c, err := logIn(ctx)
	return []string{"AWS_ACCESS_KEY_ID=" + c.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + c.SecretAccessKey, "AWS_SESSION_TOKEN=" + c.SessionToken}, err
}

// AWS makes one call of a service of AWS, with the machine's own credentials, and returns the
// answer. region "" is the machine's. A dozen calls are no reason for a module for each service.
func AWS(ctx context.Context, region, service string, header http.Header, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, awsTimeout)
	defer cancel()
	cfg, credentials, err := logIn(ctx, config.WithEC2IMDSRegion(), config.WithRegion(region))
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(aws.ToString(cfg.BaseEndpoint), fmt.Sprintf("https://%s.%s.amazonaws.com", service, cfg.Region))
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint+"/", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	digest := sha256.Sum256(body)
	if err := v4.NewSigner().SignHTTP(ctx, credentials, r, hex.EncodeToString(digest[:]), service, cfg.Region, time.Now()); err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAWSAnswer))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %.300s", service, resp.Status, answer)
	}
	return answer, nil
}

// Query makes one call of a service that speaks forms and XML, and reads the answer into out
// unless that is nil.
func Query(ctx context.Context, region, service, version, action string, in map[string]string, out any) error {
	form := url.Values{"Action": {action}, "Version": {version}}
	for k, v := range in {
		form.Set(k, v)
	}
	answer, err := AWS(ctx, region, service, http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte(form.Encode()))
	if err == nil && out != nil {
		err = xml.Unmarshal(answer, out)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", action, err)
	}
	return nil
}

// EC2 is Query for EC2.
func EC2(ctx context.Context, region, action string, in map[string]string, out any) error {
	return Query(ctx, region, "ec2", "2016-11-15", action, in, out)
}
