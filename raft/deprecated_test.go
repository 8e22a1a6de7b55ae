package raft_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

type bulkBody bool

func (b bulkBody) Bulk() bool { return bool(b) }

func TestDeprecatedNames(t *testing.T) {
	require.ErrorIs(t, &raft.Error{Err: raft.ErrNotElectable}, raft.ErrUnfit)
	require.ErrorIs(t, &raft.Error{Err: raft.ErrQuorumAvailable}, raft.ErrQuorumAlive)

	e, frame := raft.MakeEntry(nil, 1, 2, raft.EntryCommand, []byte("x"))
	require.Equal(t, frame, e.Frame())

	require.True(t, (&raft.Message{Body: bulkBody(true)}).Bulk())
	require.False(t, (&raft.Message{Body: bulkBody(false)}).Bulk())
	require.False(t, (&raft.Message{}).Bulk())

	of := func(voters ...raft.Peer) *raft.Configuration { return &raft.Configuration{Voters: voters} }
	a, b := raft.Peer{ID: "a"}, raft.Peer{ID: "b"}
	require.True(t, of(a, b).SameVoters(of(b, raft.Peer{ID: "a", Addr: "moved:1"})))
	require.False(t, of(a).SameVoters(of(a, b)))
	require.False(t, of(a).SameVoters(of(b)))
}
