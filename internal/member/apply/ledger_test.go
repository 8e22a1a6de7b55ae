package apply

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestFullLedgerReportsDroppedOutcomesAsCompacted(t *testing.T) {
	var l Ledger
	for i := range raft.Index(maxListed + 1) {
		l.note(2 * (i + 1))
	}
	require.Less(t, len(l.listed), maxListed)
	_, err := l.lookup(maxListed)
	require.ErrorIs(t, err, raft.ErrCompacted)
	for i, want := range map[raft.Index]bool{maxListed + 1: false, maxListed + 2: true} {
		noted, err := l.lookup(i)
		require.NoError(t, err)
		require.Equal(t, want, noted)
	}
}
