package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

var goldenCommitHints = CommitHints{
	"a":      {Incarnation: 1 << 63, Life: 6, Term: 4, Entry: raft.LogID{Term: 3, Index: 9}},
	"orders": {Incarnation: 2, Term: 1, Entry: raft.LogID{Term: 1, Index: 1 << 40}},
}

func TestGoldenCommitHints(t *testing.T) {
	hints, err := Dir{Path: "testdata/v1", ReadOnly: true}.OpenCommitHints()
	require.NoError(t, err)
	require.Equal(t, goldenCommitHints, hints)
}

func TestDamagedCommitHintsAreRejected(t *testing.T) {
	for i := range encodeCommitHints(goldenCommitHints) {
		b := encodeCommitHints(goldenCommitHints)
		b[i] ^= 1
		for _, damaged := range [][]byte{b, b[:i]} {
			hints, err := decodeCommitHints(damaged)
			require.Error(t, err)
			require.Empty(t, hints)
		}
	}
}

func FuzzDecodeCommitHints(f *testing.F) {
	f.Add(encodeCommitHints(goldenCommitHints))
	f.Fuzz(func(t *testing.T, b []byte) {
		if hints, err := decodeCommitHints(b); err == nil {
			require.Equal(t, b, encodeCommitHints(hints))
		}
	})
}
