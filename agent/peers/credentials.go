package peers

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"sync"
	"time"

	"github.com/stackato/stackato/agent/cluster/pki"
)

// Credentials are what the node shows and trusts. It implements
// rpc.Credentials. It is safe for concurrent use.
type Credentials struct {
	clusterID string
	now       func() time.Time
	key       crypto.Signer

	mu     sync.RWMutex
	cert   *tls.Certificate
	roots  pki.Bundle
	issuer string // see Issuer; finding it out verifies a signature
}

// NewCredentials returns those of a node with the given key, without a certificate yet.
func NewCredentials(clusterID string, key crypto.Signer, now func() time.Time) *Credentials {
	return &Credentials{clusterID: clusterID, key: key, now: now}
}

// Set replaces certificate and trust together.
func (c *Credentials) Set(certPEM, authorities []byte) error {
	roots, err := pki.ParseBundle(authorities)
	if err != nil {
		return err
	}
	leaf, err := pki.ParseCert(certPEM)
	if err != nil {
		return err
	}
	issuer, ok := roots.IssuerOf(leaf)
	if !ok {
		return fmt.Errorf("the node's certificate is signed by none of the trusted authorities")
	}
	keyPEM, err := pki.EncodeKey(c.key)
	if err != nil {
		return err
	}
	cert, err := pki.TLSCertificate(certPEM, keyPEM, issuer)
	if err != nil {
		return err
	}
	cert.Leaf = leaf
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cert, c.roots, c.issuer = cert, roots, pki.Digest(issuer)
	return nil
}

// Trust replaces the authorities only.
func (c *Credentials) Trust(authorities []byte) error {
	roots, err := pki.ParseBundle(authorities)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roots = roots
	return nil
}

// Certificate implements rpc.Credentials.
func (c *Credentials) Certificate() *tls.Certificate {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.cert
}

// Pair is the certificate with its authority and its key, PEM.
func (c *Credentials) Pair() []byte {
	out, err := pki.EncodeKey(c.key)
	if err != nil {
		return nil // it was encoded when the certificate was set
	}
	for _, der := range c.Certificate().Certificate {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return out
}

// Leaf is the certificate itself.
func (c *Credentials) Leaf() *x509.Certificate { return c.Certificate().Leaf }

// Issuer is the digest of the authority that signed the certificate.
func (c *Credentials) Issuer() string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.issuer
}

// Roots implements rpc.Credentials.
func (c *Credentials) Roots() []*x509.Certificate {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.roots
}

// ClusterID implements rpc.Credentials.
func (c *Credentials) ClusterID() string { return c.clusterID }

// Key is the node's private key.
func (c *Credentials) Key() crypto.Signer { return c.key }

// Now implements rpc.Credentials.
func (c *Credentials) Now() time.Time { return c.now() }
