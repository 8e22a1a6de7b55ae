package node

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type digestedAbacus struct{ *abacus }

func (a digestedAbacus) Digest() (fsm.Saver, error) { return a.Snapshot() }

func TestDivergedStateDoesNotLeaveItsHost(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		for i, b := range r.boxes {
			state, o := &abacus{}, r.member("g", BootstrapIfEmpty)
			state.count.Store(int64(i / 2)) // that of the last one is wrong
			o.StateMachine = digestedAbacus{state}
			_, err := b.Start(o)
			require.NoError(t, err)
		}
		r.boxes[0].add("g")
		odd := r.boxes[2]
		v, err := odd.node("g").Verify(r.within(time.Minute))
		require.NoError(t, err)
		require.Equal(t, []raft.PeerID{"h2"}, v.Diverged)

		require.ErrorIs(t, odd.Backup(r.within(time.Minute), io.Discard), raft.ErrDiverged)
		require.NoError(t, r.boxes[0].Backup(r.within(time.Minute), io.Discard))
		_, err = r.boxes[0].options.Transport.Call(t.Context(), r.peers[2].Addr,
			&transport.Request{Group: "g", From: "h0", To: "h2", Kind: transport.SnapshotRequest})
		require.ErrorContains(t, err, raft.ErrDiverged.Error(), "a chunk of a snapshot")

		for _, change := range []Change{Remove("h2"), Add(r.peers[2])} {
			_, err = r.boxes[0].node("g").ChangePeers(r.within(time.Minute), change)
			require.NoError(t, err)
			require.ErrorIs(t, odd.node("g").replica.Latest.CheckSound(), raft.ErrDiverged)
		}
	}, onRealDisk)
}
