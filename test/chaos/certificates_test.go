//go:build unix

package chaos

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

// writeCertificates writes tls.crt, tls.key and ca.crt for each peer, into a directory below dir that has the peer's name.
func writeCertificates(t *testing.T, dir string, peers []raft.Peer, setup Setup) {
	require.NoError(t, os.MkdirAll(dir, 0o700))
	if setup.TLS == tlsSPIFFE {
		writeSPIFFE(t, dir, peers)
		return
	}
	authority, err := pki.CreateAuthority(filepath.Join(dir, "authority.pem"))
	require.NoError(t, err)
	for _, p := range peers {
		_, err := authority.Issue(filepath.Join(dir, string(p.ID)),
			pki.Names{Cluster: cluster, IDs: []raft.PeerID{p.ID}, Hosts: []string{p.Addr}}, 0)
		require.NoError(t, err)
	}
}

// writeSPIFFE plays an authority of the user's own, whose certificates lack the names that package pki writes.
func writeSPIFFE(t *testing.T, dir string, peers []raft.Peer) {
	authority := certstest.Authority(t, nil, 365*certstest.Day)
	for _, p := range peers {
		own := filepath.Join(dir, string(p.ID))
		require.NoError(t, os.Mkdir(own, 0o700))
		member := certstest.Member(t, authority, string(p.ID), func(c *x509.Certificate) {
			c.DNSNames, c.IPAddresses = []string{string(p.ID) + ".test"}, nil
			c.URIs[0].Scheme, c.URIs[0].Host = "spiffe", cluster
		})
		for name, text := range map[string]string{"tls.crt": member.PEM, "tls.key": member.KeyPEM, "ca.crt": authority.PEM} {
			require.NoError(t, os.WriteFile(filepath.Join(own, name), []byte(text), 0o600))
		}
	}
}
