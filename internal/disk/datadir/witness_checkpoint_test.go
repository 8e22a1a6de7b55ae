package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

var goldenCheckpoint = core.WitnessCheckpoint{Incarnation: 1 << 63, Committed: raft.LogID{Term: 3, Index: 9}, Droppable: 7}

func TestGoldenCheckpoint(t *testing.T) {
	k, err := Dir{Path: "testdata/v1", ReadOnly: true}.LoadCheckpoint()
	require.NoError(t, err)
	require.Equal(t, goldenCheckpoint, k)
}

func TestDamagedCheckpointIsRejected(t *testing.T) {
	for i := range checkpointBytes {
		b := encodeCheckpoint(goldenCheckpoint)
		b[i] ^= 1
		for _, damaged := range [][]byte{b, b[:i]} {
			k, err := decodeCheckpoint(damaged)
			require.Error(t, err)
			require.Zero(t, k)
		}
	}
}

func FuzzDecodeCheckpoint(f *testing.F) {
	f.Add(encodeCheckpoint(goldenCheckpoint))
	f.Fuzz(func(t *testing.T, b []byte) {
		if k, err := decodeCheckpoint(b); err == nil {
			require.Equal(t, b, encodeCheckpoint(k))
		}
	})
}
