package testbed

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"
)

// Cluster is the name of the cluster in every certificate.
const Cluster = "bench"

// tlsKey is the fixed key of every certificate. The benchmark needs only the cost of TLS, not its protection.
var tlsKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// certify creates a member's certificate, and the CA certificate that signs it.
func certify(id string) (leaf, authority *x509.Certificate, err error) {
	sign := func(c, by *x509.Certificate) (*x509.Certificate, error) {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, c, by, tlsKey.Public(), tlsKey)
		if err != nil {
			return nil, err
		}
		return x509.ParseCertificate(der)
	}
	authority = &x509.Certificate{
		Subject: pkix.Name{CommonName: Cluster}, IsCA: true, BasicConstraintsValid: true,
	}
	if authority, err = sign(authority, authority); err != nil {
		return nil, nil, err
	}
	leaf, err = sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: id}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		URIs: []*url.URL{{Scheme: "raft", Host: Cluster, Path: "/" + id}},
	}, authority)
	return leaf, authority, err
}

// MutualTLS returns the TLS configuration of a member.
func MutualTLS(id string) (*tls.Config, error) {
	leaf, authority, err := certify(id)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority)
	return &tls.Config{RootCAs: roots, ClientCAs: roots, Certificates: []tls.Certificate{
		{Certificate: [][]byte{leaf.Raw}, PrivateKey: tlsKey, Leaf: leaf},
	}}, nil
}

// ClientTLS returns a TLS configuration that trusts the members' CA, and presents no client certificate.
func ClientTLS() (*tls.Config, error) {
	config, err := MutualTLS("clients")
	if err != nil {
		return nil, err
	}
	return &tls.Config{RootCAs: config.RootCAs}, nil
}

// WriteCertificates writes a member's tls.crt, tls.key and ca.crt into dir, which it creates if necessary.
func WriteCertificates(id, dir string) error {
	leaf, authority, err := certify(id)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(tlsKey)
	if err != nil {
		return err
	}
	write := func(name, kind string, der []byte) error {
		return os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	return errors.Join(os.MkdirAll(dir, 0o755), write("tls.crt", "CERTIFICATE", leaf.Raw),
		write("ca.crt", "CERTIFICATE", authority.Raw), write("tls.key", "PRIVATE KEY", key))
}
