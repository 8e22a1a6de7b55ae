package apply

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestFullLedgerSaysWhatItHasForgotten(t *testing.T) {
	var l Ledger
	for i := range raft.Index(maxNoted + 1) {
		l.note(2 * (i + 1))
	}
	require.Less(t, len(l.noted), maxNoted)
	_, err := l.lookup(maxNoted)
	require.ErrorIs(t, err, raft.ErrCompacted)
	for i, want := range map[raft.Index]bool{maxNoted + 1: false, maxNoted + 2: true} {
		noted, err := l.lookup(i)
		require.NoError(t, err)
		require.Equal(t, want, noted)
	}
}
