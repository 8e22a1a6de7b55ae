package apply

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// A database ends in a trial at entries 8 and 9, while a snapshot of the leader is installed.
func TestLaterSnapshotReplacesStateOfInterruptedTrialRestore(t *testing.T) {
	a := &Applier{durable: struct{ fsm.Durable }{}, kept: 8}
	installed := raft.SnapshotMeta{Last: raft.LogID{Index: 10}, State: 7}
	require.True(t, a.NeedsState(installed))
	for _, a.kept = range []raft.Index{7, 10, 11} {
		require.False(t, a.NeedsState(installed), "a sound database at %d is not copied", a.kept)
	}
}
