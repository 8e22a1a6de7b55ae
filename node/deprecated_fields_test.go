package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/snapshotter"
	"github.com/jraft-go/jraft/raft"
)

func TestDeprecatedStatusFields(t *testing.T) {
	n := newPrivate(Options{})
	n.applied, n.readables = &member.Applied{}, &member.Readable{}
	n.snapshotter = snapshotter.New(t.Context(),
		snapshotter.Options{Policy: n.opts.Snapshot, Now: n.now}, raft.SnapshotMeta{})
	change := &Changing{CatchingUp: []raft.PeerID{"n4"}}
	n.setStatus(&Status{TransferTarget: "n2", MismatchedPeers: []raft.PeerID{"n3"},
		PendingChange: change, Peers: []PeerStatus{{NoVote: true}, {}}})
	n.dropped.Add(7)

	s := n.Status()
	require.Equal(t, uint64(7), s.Dropped)
	require.Equal(t, raft.PeerID("n2"), s.Transferring)
	require.Equal(t, []raft.PeerID{"n3"}, s.Strangers)
	require.Same(t, change, s.Changing)
	require.True(t, s.Peers[0].LostLog)
	require.False(t, s.Peers[1].LostLog)
}
