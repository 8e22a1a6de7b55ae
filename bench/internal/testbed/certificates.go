package testbed

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

// Cluster is the name of the cluster in every certificate.
const Cluster = "bench"

// authority has a fixed key, so that all processes trust each other without sharing a file. The benchmark needs only the
// cost of TLS, not its protection.
var authority = sync.OnceValues(func() (*pki.Authority, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	root := &x509.Certificate{Subject: pkix.Name{CommonName: Cluster}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	certificate, signErr := x509.CreateCertificate(rand.Reader, root, root, key.Public(), key)
	secret, keyErr := x509.MarshalPKCS8PrivateKey(key)
	f, err := os.CreateTemp("", "bench-authority")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	err = errors.Join(signErr, keyErr, pem.Encode(f, &pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.Encode(f, &pem.Block{Type: "PRIVATE KEY", Bytes: secret}), f.Close())
	if err != nil {
		return nil, err
	}
	return pki.LoadAuthority(f.Name())
})

// MutualTLS returns the TLS configuration of a member.
func MutualTLS(id string) (*tls.Config, error) {
	dir, err := os.MkdirTemp("", "bench-tls")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := WriteCertificates(id, dir); err != nil {
		return nil, err
	}
	files, err := pki.MutualTLS(dir, filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	own, err := files.GetCertificate(nil)
	return &tls.Config{RootCAs: files.RootCAs, ClientCAs: files.ClientCAs, Certificates: []tls.Certificate{*own}}, err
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
	a, err := authority()
	if err == nil {
		_, err = a.Issue(dir, pki.Names{Cluster: Cluster, IDs: []raft.PeerID{raft.PeerID(id)}, Hosts: []string{"127.0.0.1"}}, 0)
	}
	return err
}
