package mesh_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// cameRound reports whether that heartbeat has arrived.
func cameRound(in *meshtest.Inbox, round uint64) bool {
	return slices.ContainsFunc(in.Messages(), func(m raft.Message) bool {
		h, ok := m.Body.(*message.Heartbeat)
		return ok && h.Round == round
	})
}

// TestLongStreamsEndWithTheCertificate, whichever side's it is, and so do fetches.
func TestLongStreamsEndWithTheCertificate(t *testing.T) {
	long(t)
	ca, err := meshtest.Authority()
	require.NoError(t, err)
	for _, expires := range []raft.PeerID{"A", "B"} {
		t.Run(string(expires), func(t *testing.T) {
			inMemory(t, func(t *testing.T, via carrier) {
				ends := time.Now().Add(2 * time.Second).Truncate(time.Second)
				own := func(id raft.PeerID) mesh.Option {
					if id != expires {
						return mesh.WithTLS(meshtest.TLS(t, "c", id).Both())
					}
					return mesh.WithTLS(meshtest.ConfigsOf(meshtest.Issue(t, &ca, ends, "raft://c/"+string(id)), &ca).Both())
				}
				a, b := via.open(t, local, mesh.WithCluster("c"), own("A")), via.open(t, local, own("B"))
				in := meshtest.Member(t, b, "c", "B")
				meshtest.Serving(t, b, meshtest.ChunkOf(10))
				meshtest.Arrives(t, a, b.Addr(), in)
				meshtest.Until(t, func() bool {
					a.Send(b.Addr(), meshtest.Heartbeat(1))
					_, err := meshtest.Fetch(a, b.Addr())
					return err != nil && !a.Stats().Peers[b.Addr()].Connected
				}, "the stream ends")
				require.False(t, time.Now().Before(ends), "not before it has to")
				require.Less(t, time.Since(ends), time.Second)
				failures := a.Stats().Peers[b.Addr()].Failures
				meshtest.Until(t, func() bool {
					a.Send(b.Addr(), meshtest.Heartbeat(99))
					return a.Stats().Peers[b.Addr()].Failures > failures+1
				}, "nor is a new one let in")
				require.False(t, cameRound(in, 99))
			})
		})
	}
}

// TestLongCertificatesRotate has both sides present a new certificate of two seconds each time, and
// nobody notices.
func TestLongCertificatesRotate(t *testing.T) {
	long(t)
	inMemory(t, func(t *testing.T, via carrier) {
		ca, err := meshtest.Authority()
		require.NoError(t, err)
		var issued atomic.Int64
		own := func(id string) mesh.Option {
			fresh := func() *tls.Certificate {
				issued.Add(1)
				c := meshtest.Issue(t, &ca, time.Now().Add(3*time.Second), "raft://c/"+id)
				return &c
			}
			c := meshtest.ConfigsOf(tls.Certificate{}, &ca)
			c.Server.Certificates, c.Client.Certificates = nil, nil
			c.Server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
				return fresh(), nil
			}
			c.Client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return fresh(), nil
			}
			return mesh.WithTLS(c.Both())
		}
		a, b := via.open(t, local, mesh.WithCluster("c"), own("A")), via.open(t, local, own("B"))
		h := &meshtest.Breaks{From: make(chan raft.PeerID, 10)}
		require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
		meshtest.Serving(t, b, meshtest.ChunkOf(10))
		meshtest.Arrives(t, a, b.Addr(), &h.Inbox)
		round := uint64(1)
		for start := time.Now(); time.Since(start) < 4*time.Second; round++ {
			time.Sleep(10 * time.Millisecond)
			a.Send(b.Addr(), meshtest.Heartbeat(round))
			meshtest.Until(t, func() bool { return cameRound(&h.Inbox, round) }, "each heartbeat arrives")
			_, err := meshtest.Fetch(a, b.Addr())
			require.NoError(t, err)
		}
		s := a.Stats().Peers[b.Addr()]
		require.Zero(t, s.Failures, "%v", s.LastError)
		require.Zero(t, s.Dropped)
		require.Empty(t, h.From, "no stream broke")
		require.GreaterOrEqual(t, issued.Load(), int64(8), "two ends of two connections, made twice")
	})
}

// TestRootsChange goes from one authority to another without a restart.
func TestRootsChange(t *testing.T) {
	slow.Test(t)
	inMemory(t, func(t *testing.T, via carrier) {
		before, after := meshtest.NewAuthority(t), meshtest.NewAuthority(t)
		var step atomic.Int32
		own := func(id string) mesh.Option {
			name := "raft://c/" + id
			steps := []meshtest.Configs{
				meshtest.ConfigsOf(meshtest.Issue(t, &before, time.Time{}, name), &before),
				meshtest.ConfigsOf(meshtest.Issue(t, &before, time.Time{}, name), &before, &after),
				meshtest.ConfigsOf(meshtest.Issue(t, &after, time.Time{}, name), &before, &after),
				meshtest.ConfigsOf(meshtest.Issue(t, &after, time.Time{}, name), &after),
			}
			return mesh.WithTLSFunc(func() (server, client *tls.Config, err error) {
				c := steps[step.Load()]
				return c.Server, c.Client, nil
			})
		}
		a, b := via.open(t, local, mesh.WithCluster("c"), own("A")), via.open(t, local, own("B"))
		in := meshtest.Member(t, b, "c", "B")
		meshtest.Serving(t, b, meshtest.ChunkOf(10))
		left := via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(meshtest.ConfigsOf(meshtest.Issue(t, &before, time.Time{}, "raft://c/D"),
			&before, &after).Both()))
		for range 4 {
			meshtest.Arrives(t, a, b.Addr(), in)
			_, err := meshtest.Fetch(a, b.Addr())
			require.NoError(t, err)
			a.mesh.Disconnect(b.Addr()) // the next connection is a new one
			step.Add(1)
		}
		step.Store(3)
		failures := left.Stats().Peers[b.Addr()].Failures
		meshtest.Until(t, func() bool {
			left.Send(b.Addr(), meshtest.Heartbeat(1))
			return left.Stats().Peers[b.Addr()].Failures > failures
		}, "the old authority counts no more")
		require.False(t, left.Stats().Peers[b.Addr()].Connected)
	})
}

func TestNoConfigurationIsAnError(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		b := via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
		for _, cause := range []error{mesh.ErrNoConfig, errors.New("the secret store is away")} {
			a := via.open(t, local, mesh.WithCluster("c"),
				mesh.WithTLSFunc(func() (server, client *tls.Config, err error) {
					if cause == mesh.ErrNoConfig {
						return nil, nil, nil
					}
					return nil, nil, cause
				}))
			meshtest.Until(t, func() bool {
				a.Send(b.Addr(), meshtest.Heartbeat(1))
				return a.Stats().Peers[b.Addr()].Failures > 0
			}, "the attempt fails")
			require.ErrorContains(t, a.Stats().Peers[b.Addr()].LastError, cause.Error())
		}
	})
}

// spiffe is configured as a SPIFFE library does it: certificates are verified by functions.
func spiffe(t *testing.T, id string) []mesh.Option {
	ca, err := meshtest.Authority()
	require.NoError(t, err)
	c := meshtest.ConfigsOf(meshtest.Issue(t, &ca, time.Time{}, id), &ca)
	roots := c.Client.RootCAs
	verify := func(raw [][]byte, _ [][]*x509.Certificate) error {
		leaf, err := x509.ParseCertificate(raw[0])
		if err == nil {
			_, err = leaf.Verify(x509.VerifyOptions{Roots: roots,
				KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
		}
		return err
	}
	c.Server.ClientCAs, c.Client.RootCAs = nil, nil
	c.Server.ClientAuth, c.Client.InsecureSkipVerify = tls.RequireAnyClientCert, true
	c.Server.VerifyPeerCertificate, c.Client.VerifyPeerCertificate = verify, verify
	return []mesh.Option{mesh.WithCluster("c"), mesh.WithTLS(c.Both())}
}

func TestWithIdentity(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		const prefix = "spiffe://example.org/raft/c/"
		names := mesh.WithIdentity(func(s tls.ConnectionState) ([]raft.PeerID, error) {
			id, ok := strings.CutPrefix(s.PeerCertificates[0].URIs[0].String(), prefix)
			if !ok {
				return nil, errors.New("not of this cluster")
			}
			return []raft.PeerID{raft.PeerID(id)}, nil
		})
		with := func(id string) *Transport { return via.open(t, local, append(spiffe(t, id), names)...) }
		b := with("spiffe://example.org/raft/c/B")
		in := meshtest.Member(t, b, "c", "B")
		meshtest.Arrives(t, with("spiffe://example.org/raft/c/A"), b.Addr(), in)
		for _, stranger := range []*Transport{
			with("spiffe://example.org/raft/d/A"),
			with("spiffe://example.org/raft/c/"),
			// no URI: the function panics
			via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(meshtest.TLS(t, "c").Both())),
			via.open(t, local, mesh.WithCluster("c"),
				mesh.WithTLS(meshtest.ConfigsOf(meshtest.Issue(t, ptr(meshtest.NewAuthority(t)), time.Time{},
					"spiffe://example.org/raft/c/A"), ptr(meshtest.NewAuthority(t))).Both())),
		} {
			meshtest.Until(t, func() bool {
				stranger.Send(b.Addr(), meshtest.Heartbeat(99))
				return stranger.Stats().Peers[b.Addr()].Failures > 0
			}, "the attempt fails")
		}
		require.False(t, cameRound(in, 99))

		// Without WithIdentity nobody is let in whom crypto/tls has not verified.
		d := via.open(t, local, spiffe(t, "raft://c/D")...)
		inD := meshtest.Member(t, d, "c", "D")
		a := via.open(t, local, spiffe(t, "raft://c/A")...)
		meshtest.Until(t, func() bool {
			a.Send(d.Addr(), meshtest.Heartbeat(1))
			return a.Stats().Peers[d.Addr()].Failures > 0
		}, "the attempt fails")
		require.ErrorContains(t, a.Stats().Peers[d.Addr()].LastError, "WithIdentity")
		require.Empty(t, inD.Messages())
	})
}

func ptr[T any](v T) *T { return &v }
