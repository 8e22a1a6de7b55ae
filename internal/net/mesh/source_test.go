package mesh_test

import (
	"context"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

// cached has the look-ups of a transport answered with an address, or with none.
func cached(ip net.IP) mesh.Option {
	return mesh.WithLookup(func(_ context.Context, host string) ([]net.IPAddr, error) {
		if ip == nil {
			return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
		}
		return []net.IPAddr{{IP: ip}}, nil
	})
}

func TestAPeerIsReachedWhereItConnectsFrom(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "windows" {
		t.Skip("needs 127.0.0.2")
	}
	onBoth(t, func(t *testing.T, via carrier) {
		for _, old := range []net.IP{net.IPv4(127, 0, 0, 2), nil} {
			l, err := net.Listen("tcp", local)
			require.NoError(t, err)
			_, port, _ := net.SplitHostPort(l.Addr().String())
			name, quiet := "b.test:"+port, mesh.WithLogger(nil)
			a := via.open(t, local, mesh.WithCluster("c"), quiet, cached(old))
			b := via.open(t, "", mesh.WithCluster("c"), quiet, mesh.WithListener(l),
				mesh.WithAdvertise(name))

			a.KeepConnected("g", []raft.Peer{{ID: "B", Addr: name}})
			require.Eventually(t, func() bool { return a.PeerError(name) != nil },
				meshtest.Patience, time.Millisecond)
			b.KeepConnected("g", []raft.Peer{{ID: "A", Addr: a.Addr()}})
			require.Eventually(t, func() bool { return b.mesh.Connections() > 0 },
				meshtest.Patience, time.Millisecond)
		}
	})
}

// Behind NAT, the address that a peer connects from leads back to the one that dials.
func TestAnotherProcessAtThatAddressIsNotTakenForThePeer(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		a := via.open(t, local, mesh.WithCluster("c"), mesh.WithLogger(nil), cached(nil))
		_, port, _ := net.SplitHostPort(a.Addr())
		name := "b.test:" + port
		b := via.open(t, local, mesh.WithCluster("c"), mesh.WithAdvertise(name))
		b.KeepConnected("g", []raft.Peer{{ID: "A", Addr: a.Addr()}})
		a.KeepConnected("g", []raft.Peer{{ID: "B", Addr: name}})
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			require.True(t, a.mesh.DistrustsSource(name))
			require.ErrorContains(t, a.PeerError(name), "no such host")
		}, meshtest.Patience, time.Millisecond)
	})
}
