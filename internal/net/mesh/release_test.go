package mesh_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/transport"
)

func TestPeerOfTooOldAReleaseIsRefusedInBothDirections(t *testing.T) {
	onWAN(t, time.Millisecond, func(t *testing.T, w *wan) {
		a, old := w.open("A"), w.open("B", mesh.WithRelease(envelope.OldestRelease-1))
		atA, atOld := meshtest.Member(t, a, "c", "A"), meshtest.Member(t, old, "c", "B")

		a.Send(wanAddr("B"), meshtest.Bulk(1))
		old.Send(wanAddr("A"), meshtest.Bulk(1))
		_, errOfCall := old.Call(t.Context(), wanAddr("A"), &transport.Request{Kind: transport.AdminRequest, Cluster: "c",
			Group: "g", From: "B", To: "A"})
		time.Sleep(time.Second)

		for _, err := range []error{a.PeerError(wanAddr("B")), old.PeerError(wanAddr("A")), errOfCall} {
			require.ErrorIs(t, err, transport.ErrWireVersion)
			require.ErrorContains(t, err, envelope.TooOld)
		}
		require.Empty(t, atA.Messages())
		require.Empty(t, atOld.Messages())
	})
}

func TestPeersOfTheLastReleaseAndOfLaterOnesAreAccepted(t *testing.T) {
	for _, release := range []int{envelope.OldestRelease, envelope.Release + 1} {
		onWAN(t, time.Millisecond, func(t *testing.T, w *wan) {
			a, _ := w.link(mesh.WithRelease(release))
			require.NoError(t, a.PeerError(wanAddr("B")))
		})
	}
}
