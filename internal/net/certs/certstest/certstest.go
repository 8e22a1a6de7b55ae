// Package certstest makes valid and invalid certificates for tests.
package certstest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"testing"
	"time"
)

// Day is a convenient unit for the lifetimes of certificates.
const Day = 24 * time.Hour

// Cert is a certificate with its key.
type Cert struct {
	*x509.Certificate
	PEM, KeyPEM string
	key         ed25519.PrivateKey
}

// Authority returns a CA certificate that was issued a year ago, and stays valid for the given duration from now. If
// signer is nil, it is a self-signed root.
func Authority(t testing.TB, signer *Cert, left time.Duration) *Cert {
	return sign(t, signer, &x509.Certificate{Subject: pkix.Name{CommonName: rand.Text()},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Now().Add(-365 * Day), NotAfter: time.Now().Add(left)})
}

// Member returns a 90-day certificate for a member at 127.0.0.1, in the cluster named "c".
func Member(t testing.TB, signer *Cert, id string, changes ...func(*x509.Certificate)) *Cert {
	c := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(90 * Day),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{{127, 0, 0, 1}},
		URIs:        []*url.URL{{Scheme: "raft", Host: "c", Path: "/" + id}}}
	for _, change := range changes {
		change(c)
	}
	return sign(t, signer, c)
}

func sign(t testing.TB, signer *Cert, c *x509.Certificate) *Cert {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if signer == nil {
		signer = &Cert{Certificate: c, key: key}
	}
	der, signErr := x509.CreateCertificate(rand.Reader, c, signer.Certificate, public, signer.key)
	signed, parseErr := x509.ParseCertificate(der)
	secret, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(signErr, parseErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return &Cert{signed, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})), key}
}
