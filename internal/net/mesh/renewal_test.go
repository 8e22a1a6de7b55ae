package mesh_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

const year = 365 * certstest.Day

func (f files) save(t *testing.T, root, own *certstest.Cert, intermediates ...*certstest.Cert) {
	chain := own.PEM
	for _, c := range intermediates {
		chain += c.PEM
	}
	f.replace(t, chain, own.KeyPEM, root.PEM)
}

// presents reports whether the next connection would use the certificate.
func presents(t *testing.T, o *mesh.Options, c *certstest.Cert) bool {
	config, err := o.TLS.Client()
	require.NoError(t, err)
	return config.Certificates[0].Leaf.Equal(c.Certificate)
}

func TestBadRenewalLeavesTheGoodCertificate(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		root, past := certstest.Authority(t, nil, year), time.Now().Add(-time.Minute)
		good, own := certstest.Member(t, root, "B"), newFiles(t)
		own.save(t, root, good)
		var logs meshtest.Log
		b := via.open(t, local, own.option(), mesh.WithLogger(logs.Logger()))
		in := meshtest.Member(t, b, "c", "B")

		type cert = x509.Certificate
		with := func(change func(*cert)) *certstest.Cert { return certstest.Member(t, root, "B", change) }
		for cause, bad := range map[string]*certstest.Cert{
			"this member is B": certstest.Member(t, root, "A"),
			"intermediate":     certstest.Member(t, certstest.Authority(t, root, year), "B"),
			"raft://other/B":   with(func(c *cert) { c.URIs[0].Host = "other" }),
			"clientAuth":       with(func(c *cert) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }),
			"serverAuth":       with(func(c *cert) { c.ExtKeyUsage = c.ExtKeyUsage[1:] }),
			"has expired":      with(func(c *cert) { c.NotAfter = past }),
			"not valid before": with(func(c *cert) { c.NotBefore = past.Add(time.Hour) }),
			"no host":          with(func(c *cert) { c.IPAddresses = nil }),
			"not 127.0.0.1":    with(func(c *cert) { c.IPAddresses[0] = net.IPv6loopback }),
		} {
			own.save(t, root, bad)
			for range 2 {
				require.True(t, presents(t, b.mesh.Options(), good), cause)
			}
			require.Equal(t, 1, logs.Count(cause), cause)
		}
		ofA := newFiles(t)
		ofA.save(t, root, certstest.Member(t, root, "A"))
		meshtest.Arrives(t, via.open(t, local, mesh.WithCluster("c"), ofA.option()), b.Addr(), in)

		issuer := certstest.Authority(t, root, year)
		renewed := certstest.Member(t, issuer, "B")
		own.save(t, root, renewed, issuer)
		require.True(t, presents(t, b.mesh.Options(), renewed))
	})
}

// The clock of the authority may be ahead.
func TestRenewalIsUsedOnceItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, own, o := certstest.Authority(t, nil, year), newFiles(t), mesh.Defaults("test")
		own.save(t, root, certstest.Member(t, root, "A"))
		own.option()(o)
		mesh.WithLogger(nil)(o)
		early := certstest.Member(t, root, "A", func(c *x509.Certificate) {
			c.NotBefore = time.Now().Add(time.Minute)
		})
		own.save(t, root, early)
		require.False(t, presents(t, o, early))
		time.Sleep(time.Minute)
		require.True(t, presents(t, o, early))
	})
}

func TestWrongCertificateAtTheStartIsReported(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		root, own := certstest.Authority(t, nil, year), newFiles(t)
		named := func(name string) *certstest.Cert {
			return certstest.Member(t, root, "", func(c *x509.Certificate) { c.Subject.CommonName = name })
		}
		byName := mesh.WithIdentity(func(s tls.ConnectionState) ([]raft.PeerID, error) {
			return []raft.PeerID{raft.PeerID(s.VerifiedChains[0][0].Subject.CommonName)}, nil
		})
		own.save(t, root, named("A"))
		var logs meshtest.Log
		b := via.open(t, local, own.option(), byName, mesh.WithLogger(logs.Logger()))
		meshtest.Member(t, b, "c", "B")
		require.Equal(t, 1, logs.Count("is for [A], and this member is B"))

		right := named("B")
		own.save(t, root, right)
		require.True(t, presents(t, b.mesh.Options(), right))
		require.Equal(t, 1, logs.Count("likely to refuse"))
	})
}

func TestAuthorityThatExpiresFirstIsReported(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		root, own := certstest.Authority(t, nil, year), newFiles(t)
		issuer := certstest.Authority(t, root, time.Hour)
		own.save(t, root, certstest.Member(t, issuer, "A"), issuer)
		var logs meshtest.Log
		a := via.open(t, local, own.option(), mesh.WithLogger(logs.Logger()))
		meshtest.Until(t, func() bool { return a.CertificateExpires().Equal(issuer.NotAfter) }, "")
		require.Equal(t, 1, logs.Count(issuer.Subject.CommonName))
	})
}

func TestUnreadablePEMBlockIsSkippedUnlessNeeded(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		root, other := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
		cutOff, own := other.PEM[:200]+"\n", newFiles(t)
		issue := func(by *certstest.Cert, bundle string) *certstest.Cert {
			c := certstest.Member(t, by, "B")
			own.save(t, &certstest.Cert{PEM: bundle}, c)
			return c
		}
		issue(other, cutOff+root.PEM)
		_, err := via.listen(local, own.option())
		require.ErrorContains(t, err, "block 1 is cut off")

		issue(root, cutOff+root.PEM)
		var logs meshtest.Log
		b := via.open(t, local, own.option(), mesh.WithLogger(logs.Logger()))
		meshtest.Member(t, b, "c", "B")
		require.Equal(t, 1, logs.Count("repair or remove"))

		renewed := issue(root, cutOff+root.PEM)
		require.True(t, presents(t, b.mesh.Options(), renewed), "old damage stops no renewal")
		issue(root, cutOff+root.PEM+cutOff)
		require.True(t, presents(t, b.mesh.Options(), renewed), "new damage does")
		require.Equal(t, 1, logs.Count("block 3 is cut off"))
	})
}
