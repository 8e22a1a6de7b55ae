package grpctransport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

func forHost(name string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{name} }
}

func TestServerName(t *testing.T) {
	members, strangers := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	intermediate := certstest.Authority(t, members, year)
	chained := *certstest.Member(t, intermediate, "B", forHost("raft.internal"))
	chained.PEM += intermediate.PEM
	named := certstest.Member(t, members, "B", forHost("raft.internal"))
	onlyForClients := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	refuse := errors.New("the application refuses")
	for name, c := range map[string]struct {
		own     *certstest.Cert
		change  func(*tls.Config)
		problem string
	}{
		"for ServerName":       {own: named},
		"with an intermediate": {own: &chained},
		"for the dialed name":  {own: certstest.Member(t, members, "B", forHost("localhost"))},
		"for neither":          {own: certstest.Member(t, members, "B", forHost("other")), problem: "not raft.internal"},
		"of a stranger":        {own: certstest.Member(t, strangers, "B", forHost("raft.internal")), problem: "unknown authority"},
		"not for servers":      {own: certstest.Member(t, members, "B", forHost("raft.internal"), onlyForClients), problem: "key usage"},
		"expired": {named, func(c *tls.Config) {
			c.Time = func() time.Time { return time.Now().Add(100 * certstest.Day) }
		}, "expired"},
		"VerifyPeerCertificate": {named, func(c *tls.Config) {
			c.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
				assert.Equal(t, [][]byte{named.Raw}, raw)
				assert.Len(t, chains, 1)
				return refuse
			}
		}, refuse.Error()},
		"VerifyConnection": {named, func(c *tls.Config) {
			c.VerifyConnection = func(state tls.ConnectionState) error {
				assert.Len(t, state.VerifiedChains, 1)
				return refuse
			}
		}, refuse.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			var sent atomic.Value
			server := configOf(t, c.own, members)
			server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				sent.Store(hello.ServerName)
				return nil, nil
			}
			b := open(t, local, WithTLS(server, server))
			in := meshtest.Member(t, b, "c", "B")
			meshtest.Serving(t, b, meshtest.ChunkOf(1))
			client := configOf(t, certstest.Member(t, members, "A"), members)
			client.ServerName = "raft.internal"
			if c.change != nil {
				c.change(client)
			}
			a := open(t, local, WithCluster("c"), WithTLS(client, client), dialingOnly(b.Addr()))

			_, err := meshtest.Fetch(a, "localhost:1")

			require.Equal(t, "localhost", sent.Load())
			if c.problem != "" {
				require.ErrorContains(t, err, c.problem)
				return
			}
			require.NoError(t, err)
			meshtest.Arrives(t, a, "localhost:1", in)
		})
	}
}

// dialingOnly lets every name lead to addr.
func dialingOnly(addr string) Option {
	return WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
}
