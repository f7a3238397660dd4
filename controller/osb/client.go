// Package osb is the platform's side of the Open Service Broker API, version
// 2.17: a client of any broker, and the [Worker] that carries out the operations
// which the state asks for.
package osb

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"syscall"
	"time"

	"github.com/stackato/stackato/controller/cf"
)

const (
	apiVersion = "2.17"
	// callTime bounds one call of a broker, maxAnswer what it answers.
	callTime  = 60 * time.Second
	maxAnswer = 2 << 20
)

// Client calls brokers. It is safe for concurrent use.
type Client struct{ http *http.Client }

// OwnScheme is that of URLs of brokers in this process. Users cannot register one.
const OwnScheme = "stackato"

// NewClient returns a client. It connects to no address that refuse is true for,
// nor to the machine's own network (link-local addresses: a cloud's metadata). own
// answers for URLs with OwnScheme; nil: there are none.
func NewClient(refuse func(netip.AddrPort) bool, own http.RoundTripper) *Client {
	dialer := &net.Dialer{Timeout: 10 * time.Second, Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		ip := to.Addr().Unmap()
		if ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() || refuse != nil && refuse(netip.AddrPortFrom(ip, to.Port())) {
			return errForbidden
		}
		return nil
	}}
	transport := &http.Transport{
		DialContext: dialer.DialContext, ForceAttemptHTTP2: true, TLSHandshakeTimeout: 10 * time.Second,
		MaxResponseHeaderBytes: 64 << 10, MaxConnsPerHost: 32, MaxIdleConns: 100, IdleConnTimeout: time.Minute,
	}
	if own != nil {
		transport.RegisterProtocol(OwnScheme, own)
	}
	return &Client{&http.Client{
		Timeout: callTime, Transport: transport,
		// A broker that sends its callers, and its password, elsewhere is wrong.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

var errForbidden = errors.New("the address is not one that a service broker can have")

// Broker is where a broker is and who may ask it.
type Broker struct{ Name, URL, Username, Password string }

// call is one request.
type call struct {
	method, path string
	query        url.Values
	body         any
	user         string // GUID of whoever wants it
	id           string // of the operation
	most         time.Duration
}

// answer is what a broker said.
type answer struct {
	status int
	body   []byte
	after  time.Duration // how long to wait before the next question; 0 is not said
}

// brokerError is an error of a call, for people.
type brokerError struct {
	shown *cf.Error
	// unsure: the broker may have done what was asked for.
	unsure bool
}

func (f *brokerError) Error() string { return f.shown.Detail }

// refusal is an error with Cloud Foundry's code and title.
func refusal(status, code int, title, format string, args ...any) *cf.Error {
	return &cf.Error{Status: status, Code: code, Title: title, Detail: fmt.Sprintf(format, args...)}
}

// do sends a call. Every error is a *brokerError.
func (c *Client) do(ctx context.Context, b Broker, in call) (answer, *brokerError) {
	var body io.Reader
	if in.body != nil {
		data, err := json.Marshal(in.body)
		if err != nil {
			return answer{}, &brokerError{shown: cf.ErrServer.With("The request to the service broker %s cannot be written: %v", b.Name, err)}
		}
		body = bytes.NewReader(data)
	}
	if in.most > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, in.most)
		defer cancel()
	}
	address, err := url.JoinPath(b.URL, in.path)
	if err != nil {
		return answer{}, &brokerError{shown: cf.ErrUnprocessable.With("The URL of the service broker %s is not valid", b.Name)}
	}
	if len(in.query) > 0 {
		address += "?" + in.query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, in.method, address, body)
	if err != nil {
		return answer{}, &brokerError{shown: cf.ErrUnprocessable.With("The URL of the service broker %s is not valid", b.Name)}
	}
	req.SetBasicAuth(b.Username, b.Password)
	if in.method != http.MethodPatch {
		// The specification lets these be repeated. It is not sent, and tells the
		// transport to do so when a kept connection turns out to be closed.
		req.Header["Idempotency-Key"] = []string{}
	}
	req.Header.Set("X-Broker-API-Version", apiVersion)
	req.Header.Set("Accept", "application/json")
	if in.id != "" {
		req.Header.Set("X-Broker-API-Request-Identity", in.id)
	}
	if in.user != "" {
		who, _ := json.Marshal(map[string]string{"user_id": in.user}) // never fails
		req.Header.Set("X-Broker-API-Originating-Identity", "cloudfoundry "+base64.StdEncoding.EncodeToString(who))
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return answer{}, unreached(b, err)
	}
	defer resp.Body.Close()
	out := answer{status: resp.StatusCode}
	if out.body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1)); err != nil {
		return answer{}, unreached(b, err)
	}
	if len(out.body) > maxAnswer {
		return answer{}, &brokerError{badAnswer(b, "it is larger than 2 MiB"), true}
	}
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && seconds > 0 {
		out.after = min(time.Duration(seconds)*time.Second, time.Hour)
	}
	return out, nil
}

// unreached says why there was no answer. URLs in errors hold no password: it
// travels in a header.
func unreached(b Broker, err error) *brokerError {
	var dial *net.OpError
	var timeout net.Error
	var certificate *tls.CertificateVerificationError
	switch {
	case errors.Is(err, errForbidden):
		return &brokerError{shown: cf.ErrUnprocessable.With("The service broker %s cannot be at %s: %v", b.Name, b.URL, errForbidden)}
	case errors.As(err, &dial) && dial.Op == "dial":
		return &brokerError{shown: refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerApiUnreachable",
			"The service broker %s could not be reached at %s: %v", b.Name, b.URL, dial.Err)}
	case errors.As(err, &certificate): // no request was sent
		return &brokerError{shown: refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerApiUnreachable",
			"The certificate of the service broker %s at %s is not trusted: %v. Give the broker one for that name, or add its authority to the controllers' machines.",
			b.Name, b.URL, certificate.Err)}
	case errors.As(err, &timeout) && timeout.Timeout():
		return &brokerError{refusal(http.StatusGatewayTimeout, 10001, "CF-ServiceBrokerApiTimeout",
			"The request to the service broker %s timed out: %s", b.Name, b.URL), true}
	}
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	return &brokerError{refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerApiUnreachable",
		"The service broker %s at %s broke off: %v", b.Name, b.URL, err), true}
}

func badAnswer(b Broker, what string) *cf.Error {
	return refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerResponseMalformed", "The service broker %s answered what the Open Service Broker API does not allow: %s", b.Name, what)
}

// read decodes an answer that succeeded.
func (a answer) read(b Broker, v any) *brokerError {
	if err := json.Unmarshal(a.body, v); err != nil {
		return &brokerError{badAnswer(b, "its body is not the JSON object that it should be"), a.status != http.StatusOK}
	}
	return nil
}

// refused is the error of an answer that says no.
func (a answer) refused(b Broker) *brokerError {
	var said struct {
		Error       string `json:"error"`
		Description string `json:"description"`
	}
	_ = json.Unmarshal(a.body, &said) // a proxy's page tells nothing
	detail := said.Description
	if detail == "" {
		detail = said.Error
	}
	if detail == "" {
		detail = fmt.Sprintf("status %d", a.status)
	}
	detail = detail[:min(len(detail), 2000)]
	unsure := a.status >= 500 || a.status < 400
	switch {
	case a.status == http.StatusUnauthorized:
		return &brokerError{shown: refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerApiAuthenticationFailed",
			"Authentication with the service broker %s failed. Double-check that the username and password are correct: %s", b.Name, b.URL)}
	case said.Error == "AsyncRequired" || said.Error == "ConcurrencyError" || said.Error == "RequiresApp" || said.Error == "MaintenanceInfoConflict":
		return &brokerError{shown: cf.ErrUnprocessable.With("Service broker error: %s (%s)", detail, said.Error)}
	case a.status == http.StatusConflict:
		return &brokerError{shown: refusal(http.StatusConflict, 10001, "CF-ServiceBrokerConflict", "Service broker error: %s", detail)}
	}
	return &brokerError{refusal(http.StatusBadGateway, 10001, "CF-ServiceBrokerBadResponse", "Service broker error: %s", detail), unsure}
}

// Parameters asks with which parameters a service instance was made, or a
// binding of it if one is named.
func (c *Client) Parameters(ctx context.Context, b Broker, instance, binding, user string) (json.RawMessage, error) {
	path := "/v2/service_instances/" + url.PathEscape(instance)
	if binding != "" {
		path += "/service_bindings/" + url.PathEscape(binding)
	}
	a, fail := c.do(ctx, b, call{method: http.MethodGet, path: path, user: user, most: 20 * time.Second})
	if fail == nil && a.status != http.StatusOK {
		fail = a.refused(b)
	}
	var said struct {
		Parameters json.RawMessage `json:"parameters"`
	}
	if fail == nil {
		fail = a.read(b, &said)
	}
	if fail != nil {
		return nil, fail.shown
	}
	if object(said.Parameters) == nil {
		return json.RawMessage("{}"), nil
	}
	return said.Parameters, nil
}
