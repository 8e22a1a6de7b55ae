//go:build linux

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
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

// certify writes tls.crt, tls.key and ca.crt for each member, and returns the configuration for their clients.
func certify(members []*member) (*tls.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	sign := func(c, by *x509.Certificate) (*x509.Certificate, error) {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, c, by, key.Public(), key)
		if err != nil {
			return nil, err
		}
		return x509.ParseCertificate(der)
	}
	authority := &x509.Certificate{Subject: pkix.Name{CommonName: clusterName}, IsCA: true, BasicConstraintsValid: true}
	if authority, err = sign(authority, authority); err != nil {
		return nil, err
	}
	for _, m := range members {
		leaf, err := sign(&x509.Certificate{
			Subject: pkix.Name{CommonName: m.id}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
			URIs: []*url.URL{{Scheme: "raft", Host: clusterName, Path: "/" + m.id}},
		}, authority)
		if err != nil {
			return nil, err
		}
		write := func(name, kind string, der []byte) error {
			return os.WriteFile(filepath.Join(m.dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
		}
		if err := errors.Join(os.MkdirAll(m.dir, 0o755), write("tls.crt", "CERTIFICATE", leaf.Raw),
			write("ca.crt", "CERTIFICATE", authority.Raw), write("tls.key", "PRIVATE KEY", keyDER)); err != nil {
			return nil, err
		}
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority)
	return &tls.Config{RootCAs: roots}, nil
}
