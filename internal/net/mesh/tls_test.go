package mesh_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

func TestCertificateNamesThePeer(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		b := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
		in := meshtest.Member(t, b, "c", "B")
		a := via.open(t, local, mesh.WithCluster("c"),
			mesh.WithTLS(meshtest.TLS(t, "c", "A", "A2").Both()))
		meshtest.Arrives(t, a, b.Addr(), in)

		forged := meshtest.Heartbeat(2)
		forged[0].From = "D"
		second := meshtest.Heartbeat(3)
		second[0].From = "A2"
		elsewhere := meshtest.Heartbeat(4)
		elsewhere[0].To = "E"
		a.Send(b.Addr(), append(append(forged, elsewhere...), second...))
		from := func(id raft.PeerID) bool {
			return slices.ContainsFunc(in.Messages(), func(m raft.Message) bool { return m.From == id })
		}
		meshtest.Until(t, func() bool { return from("A2") }, "what the second name sends arrives")
		require.False(t, from("D"))
		meshtest.Until(t, func() bool {
			return b.Stats().Peers[a.Addr()].Refused == 1
		}, "the forged one is counted")
		meshtest.Until(t, func() bool {
			return a.Stats().Peers[b.Addr()].Dropped == 1
		}, "the peer is not who it is for")
	})
}

func TestCertificateNamesAnAddress(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		m := meshtest.Heartbeat(1)
		m[0].From, m[0].To = "host:4002", "[::1]:4002"
		b := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", m[0].To).Both()))
		in := meshtest.Member(t, b, "c", m[0].To)
		a := via.open(t, local, mesh.WithCluster("c"),
			mesh.WithTLS(meshtest.TLS(t, "c", m[0].From).Both()))
		meshtest.Until(t, func() bool {
			a.Send(b.Addr(), m)
			return len(in.Messages()) > 0
		}, "a heartbeat arrives")
	})
}

func TestWrongCertificatesAreRefused(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		b := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "c", "B").Both()))
		in := meshtest.Member(t, b, "c", "B")
		fails := func(a *Transport) error {
			t.Helper()
			meshtest.Until(t, func() bool {
				a.Send(b.Addr(), meshtest.Heartbeat(1))
				return a.Stats().Peers[b.Addr()].Failures > 0
			}, "the attempt fails")
			return a.Stats().Peers[b.Addr()].LastError
		}
		require.ErrorIs(t, fails(via.open(t, local, mesh.WithCluster("c"),
			mesh.WithTLS(meshtest.TLS(t, "d", "A").Both()))),
			mesh.ErrIdentity)
		require.ErrorIs(t, fails(via.open(t, local, mesh.WithCluster("c"),
			mesh.WithTLS(meshtest.TLS(t, "c").Both()))),
			mesh.ErrIdentity)
		require.Error(t, fails(via.open(t, local, mesh.WithCluster("c"))), "no TLS at all")
		bare := meshtest.TLS(t, "c", "A")
		bare.Client.Certificates = nil
		require.Error(t, fails(via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(bare.Both()))),
			"no client certificate")
		require.Empty(t, in.Messages())

		// The other way round: the server's certificate is of another cluster.
		d := via.open(t, local, mesh.WithTLS(meshtest.TLS(t, "d", "B").Both()))
		meshtest.Member(t, d, "c", "B")
		a := via.open(t, local, mesh.WithCluster("c"), mesh.WithTLS(meshtest.TLS(t, "c", "A").Both()))
		meshtest.Until(t, func() bool {
			a.Send(d.Addr(), meshtest.Heartbeat(1))
			return a.Stats().Peers[d.Addr()].Failures > 0
		}, "the attempt fails")
		require.ErrorIs(t, a.Stats().Peers[d.Addr()].LastError, mesh.ErrIdentity)
	})
}
