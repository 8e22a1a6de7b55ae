package member

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func TestWitnessSnapshotCannotRestoreAStateMachine(t *testing.T) {
	leaders, _ := saved(t, 5)
	named, _ := leaders.Newest()
	own, _ := saved(t, 1)
	for range 2 { // the first outcome may be lost
		in, err := WitnessStore(own).Install(named)
		require.NoError(t, err)
		require.True(t, in.Done(), "nothing is fetched")
		mark, err := in.Commit()
		require.NoError(t, err)
		require.True(t, mark.Mark)
		require.Equal(t, named.Last, mark.Last)
	}

	log, passOver := &logmanager.Stored{}, func(raft.SnapshotMeta, error) {}
	r, err := Recover(apply.NewWitness(0), own, log, passOver)
	require.NoError(t, err)
	require.Equal(t, named.Last, r.Snapshot.Last)

	r, err = Recover(apply.New(&text{}, 0), own, log, passOver)
	require.NoError(t, err)
	require.Equal(t, named.Last, r.Damaged.Last)
}
