package mesh_test

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

// No peer connects in this test, so the transport must ask for the certificates itself.
func TestWarningFollowsCertificatesFromCallbacks(t *testing.T) {
	type current = func() *tls.Certificate
	for name, option := range map[string]func(meshtest.Configs, current) mesh.Option{
		"GetCertificate": func(c meshtest.Configs, get current) mesh.Option {
			c.Server.Certificates = nil
			c.Server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return get(), nil }
			return mesh.WithTLS(c.Both())
		},
		"GetClientCertificate": func(c meshtest.Configs, get current) mesh.Option {
			c.Client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return get(), nil }
			return mesh.WithTLS(c.Both())
		},
		"GetConfigForClient": func(c meshtest.Configs, get current) mesh.Option {
			c.Server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
				return meshtest.ConfigsOf(*get()).Server, nil
			}
			return mesh.WithTLS(c.Both())
		},
		"WithTLSFunc": func(c meshtest.Configs, get current) mesh.Option {
			return mesh.WithTLSFunc(func() (server, client *tls.Config, err error) {
				return meshtest.ConfigsOf(*get()).Server, c.Client, nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, via carrier) {
				ca, err := meshtest.Authority()
				require.NoError(t, err)
				var own atomic.Pointer[tls.Certificate]
				issue := func(left time.Duration) { own.Store(new(meshtest.Issue(t, &ca, time.Now().Add(left), "raft://c/A"))) }
				issue(21 * time.Minute) // of 81 minutes, so that the last quarter begins within a minute
				var logs meshtest.Log
				a := via.open(t, local, option(meshtest.TLS(t, "c", "A"), own.Load), mesh.WithLogger(logs.Logger()))
				time.Sleep(30 * time.Second)
				require.Zero(t, a.CertificateExpires())

				time.Sleep(31 * time.Second)
				require.WithinDuration(t, own.Load().Leaf.NotAfter, a.CertificateExpires(), 0)

				issue(time.Hour)
				time.Sleep(3 * time.Second)
				require.Zero(t, a.CertificateExpires())
				require.Equal(t, 1, logs.Count("level=WARN"))
				require.Zero(t, a.Stats().BadConnections)
			})
		})
	}
}

func TestCheckOfCertificatesCallsNoVerification(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		c := meshtest.TLS(t, "c", "A")
		c.Server.VerifyConnection = func(tls.ConnectionState) error {
			t.Error("a verification function has seen a connection that comes from no peer")
			return errors.New("refused")
		}
		c.Client.VerifyConnection = c.Server.VerifyConnection
		via.open(t, local, mesh.WithTLS(c.Both()))
		time.Sleep(2 * time.Minute)
	})
}
