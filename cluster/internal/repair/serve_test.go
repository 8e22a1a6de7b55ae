package repair

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestProcessExcludedByARecoveryMovesNoReplicas(t *testing.T) {
	directory := raft.Configuration{Voters: []raft.Peer{{ID: "n1"}}, Learners: []raft.Peer{{ID: "n2"}}}
	require.NoError(t, checkNotExcluded(directory, "n3"), "this member may have missed that it has joined")

	directory.Recovery = raft.LogID{Term: 7, Index: 20}
	require.NoError(t, checkNotExcluded(directory, "n1"))
	require.NoError(t, checkNotExcluded(directory, "n2"))
	require.ErrorIs(t, checkNotExcluded(directory, "n3"), raft.ErrNotAllowed)
}
