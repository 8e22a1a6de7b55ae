//go:build unix

package chaos

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// writeCertificates writes ca.crt, and a .crt and a .key file for each peer.
func writeCertificates(t *testing.T, dir string, peers []raft.Peer, setup Setup) {
	write := func(name, kind string, der []byte) {
		text := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	ca := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	var caKey ed25519.PrivateKey
	issue := func(name string, c *x509.Certificate) {
		public, key, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		if c == ca {
			caKey = key
		}
		c.Subject.CommonName = name
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, c, ca, public, caKey)
		require.NoError(t, err)
		write(name+".crt", "CERTIFICATE", der)
		der, err = x509.MarshalPKCS8PrivateKey(key)
		require.NoError(t, err)
		write(name+".key", "PRIVATE KEY", der)
	}
	issue("ca", ca)
	scheme := "raft"
	if setup.TLS == tlsSPIFFE {
		scheme = "spiffe"
	}
	for _, p := range peers {
		id := string(p.ID)
		issue(id, &x509.Certificate{DNSNames: []string{id + ".test"},
			URIs:        []*url.URL{{Scheme: scheme, Host: cluster, Path: "/" + id}},
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}})
	}
}
