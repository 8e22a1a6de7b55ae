package meshtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"net/url"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// Authority returns the CA that all tests in this process share. It is valid from 1970, so it also works with the fake
// clock of testing/synctest.
var Authority = sync.OnceValues(func() (tls.Certificate, error) {
	return certificate(nil, &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)})
})

func certificate(parent *tls.Certificate, c *x509.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	c.SerialNumber, c.Subject = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: "test"}
	if c.NotBefore.IsZero() {
		c.NotBefore = time.Now().Add(-time.Hour)
	}
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(time.Hour)
	}
	issuer, signer := c, any(key)
	if parent != nil {
		issuer, signer = parent.Leaf, parent.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, c, issuer, &key.PublicKey, signer)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}

// Configs are the TLS configurations of one process.
type Configs struct{ Server, Client *tls.Config }

// Both returns the arguments of WithTLS.
func (c Configs) Both() (server, client *tls.Config) { return c.Server, c.Client }

// NewAuthority returns a new CA, unrelated to that of [Authority].
func NewAuthority(t testing.TB) tls.Certificate {
	ca, err := certificate(nil, &x509.Certificate{IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign})
	require.NoError(t, err)
	return ca
}

// TLS returns TLS configurations whose certificate is valid for the given cluster and peer IDs.
func TLS(t testing.TB, cluster string, ids ...raft.PeerID) Configs {
	ca, err := Authority()
	require.NoError(t, err)
	var names []string
	for _, id := range ids {
		names = append(names, "raft://"+cluster+"/"+string(id))
	}
	return ConfigsOf(Issue(t, &ca, time.Time{}, names...), &ca)
}

// Issue returns a certificate with the given URI names. It expires at ends or, if ends is zero, in an hour.
func Issue(t testing.TB, ca *tls.Certificate, ends time.Time, names ...string) tls.Certificate {
	c := &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		NotAfter:    ends,
	}
	for _, name := range names {
		u, err := url.Parse(name)
		require.NoError(t, err)
		c.URIs = append(c.URIs, u)
	}
	own, err := certificate(ca, c)
	require.NoError(t, err)
	return own
}

// ConfigsOf returns TLS configurations with the given certificate and root CAs.
func ConfigsOf(own tls.Certificate, roots ...*tls.Certificate) Configs {
	pool := x509.NewCertPool()
	for _, root := range roots {
		pool.AddCert(root.Leaf)
	}
	certs := []tls.Certificate{own}
	return Configs{
		Server: &tls.Config{Certificates: certs, ClientCAs: pool},
		Client: &tls.Config{Certificates: certs, RootCAs: pool},
	}
}

// ReplaceFile replaces a file that a transport may be reading. No reader sees it empty or half written.
func ReplaceFile(t testing.TB, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path+".new", []byte(text), 0o600))
	// Windows refuses the rename while the file is open.
	Until(t, func() bool { return os.Rename(path+".new", path) == nil }, "the file is replaced")
}
