package typed

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzDecodeCheckpointHead(f *testing.F) {
	f.Add(checkpointHead{1 << 40, 7, canary{true, "release"}, 1 << 63}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if head, err := decodeCheckpointHead(b); err == nil {
			again, err := decodeCheckpointHead(head.encode())
			require.NoError(t, err)
			require.Equal(t, head, again)
		}
	})
}
