package rpc

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// otherCluster is a Roster with the same processes as another, but its own life ID.
type otherCluster struct{ letters }

func (otherCluster) Life() uint64 { return 2 }

func TestProcessOfAnotherClusterServesNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := transport.NewNetwork(1)
		a := startWith(t, net.Transport("a:1"), "a", patience, letters("ab"))
		b := startWith(t, net.Transport("b:1"), "b", patience, otherCluster{"ab"})
		b.Handle("write", Service{
			Allow: func(raft.PeerID) error { return nil },
			Serve: func(context.Context, raft.PeerID, []byte) ([]byte, error) { return nil, nil },
		})

		_, err := a.Call(t.Context(), raft.Peer{ID: "b", Addr: "b:1"}, "write", nil)

		require.ErrorIs(t, err, ErrNotServed)
		require.ErrorContains(t, err, "another cluster")
	})
}
