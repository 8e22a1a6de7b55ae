package admission

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPendingBoundsBytesAndCommands(t *testing.T) {
	const maxBytes = 1 << 20
	for size, want := range map[int64]int64{1 << 10: 1 << 10, 1: MaxPendingCommands} {
		var p Pending
		for p.Fits(size, maxBytes) {
			_, ok := p.Add(size, maxBytes)
			require.True(t, ok)
		}
		others, ok := p.Add(size, maxBytes)
		require.False(t, ok)
		p.Remove(size)
		require.Equal(t, want, p.Commands())
		require.Equal(t, others, p.Bytes())
	}
}
