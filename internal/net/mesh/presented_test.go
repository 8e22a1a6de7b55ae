package mesh_test

import (
	"crypto/tls"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

type currentCertificate = func() *tls.Certificate

// callbacks has each way to choose a certificate while the transport runs.
var callbacks = map[string]func(meshtest.Configs, currentCertificate) mesh.Option{
	"GetCertificate": func(c meshtest.Configs, get currentCertificate) mesh.Option {
		c.Server.Certificates = nil
		c.Server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return get(), nil }
		return mesh.WithTLS(c.Both())
	},
	"GetClientCertificate": func(c meshtest.Configs, get currentCertificate) mesh.Option {
		c.Client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return get(), nil }
		return mesh.WithTLS(c.Both())
	},
	"GetConfigForClient": func(c meshtest.Configs, get currentCertificate) mesh.Option {
		c.Server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return presenting(c.Server, get()), nil
		}
		return mesh.WithTLS(c.Both())
	},
}

func presenting(server *tls.Config, c *tls.Certificate) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{*c}, ClientCAs: server.ClientCAs}
}

func checksEachSecond(o *mesh.Options) { o.Times.Certificate = time.Second }

// talkFor keeps streams open in both directions between the members A and B.
func talkFor(d time.Duration, a, b *Transport) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		a.Send(b.Addr(), meshtest.Heartbeat(1))
		b.Send(a.Addr(), []raft.Message{{Cluster: "c", Group: "g", From: "B", To: "A", Term: 7, Body: &message.Heartbeat{}}})
	}
}

func TestWarningFollowsCertificatesFromCallbacks(t *testing.T) {
	options := maps.Clone(callbacks)
	options["WithTLSFunc"] = func(c meshtest.Configs, get currentCertificate) mesh.Option {
		return mesh.WithTLSFunc(func() (server, client *tls.Config, err error) {
			return presenting(c.Server, get()), c.Client, nil
		})
	}
	for name, option := range options {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, via carrier) {
				ca, err := meshtest.Authority()
				require.NoError(t, err)
				var own atomic.Pointer[tls.Certificate]
				issue := func(left time.Duration) { own.Store(new(meshtest.Issue(t, &ca, time.Now().Add(left), "raft://c/A"))) }
				// A certificate is an hour old, so the last quarter of this one begins in 15 seconds.
				const almostDue = 20*time.Minute + 20*time.Second
				issue(almostDue)
				var logs meshtest.Log
				a := via.open(t, local, option(meshtest.TLS(t, "c", "A"), own.Load), mesh.WithLogger(logs.Logger()), checksEachSecond)
				b := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
				meshtest.Member(t, a, "c", "A")
				meshtest.Member(t, b, "c", "B")
				talkFor(12*time.Second, a, b)

				issue(almostDue)
				talkFor(14*time.Second, a, b)
				require.Zero(t, logs.Count("level=WARN"), "the first certificate was renewed in time")

				talkFor(6*time.Second, a, b)
				require.WithinDuration(t, own.Load().Leaf.NotAfter, a.CertificateExpires(), 0)

				issue(time.Hour)
				talkFor(12*time.Second, a, b)
				require.Zero(t, a.CertificateExpires())
				require.Equal(t, 1, logs.Count("level=WARN"))
				require.Equal(t, 1, logs.Count(`subject="CN=test"`))
				require.Zero(t, a.Stats().BadConnections)
			})
		})
	}
}

// A callback may not be ready before Listen has returned, may need a real connection, or may order a certificate.
func TestCallbacksAreCalledOnlyForPeers(t *testing.T) {
	for name, option := range callbacks {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, via carrier) {
				c := meshtest.TLS(t, "c", "A")
				a := via.open(t, local, option(c, func() *tls.Certificate {
					t.Error("a callback was called, although no peer has connected")
					return &c.Client.Certificates[0]
				}))
				meshtest.Member(t, a, "c", "A")
				time.Sleep(2 * time.Minute)
			})
		})
	}
}
