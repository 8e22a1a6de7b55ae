package member

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// A reader loads the time first. If nothing is known any longer before it loads the index, it must
// not take that for permission to read whatever has been applied.
func TestClearingFreshnessKeepsIndexForConcurrentReader(t *testing.T) {
	for _, next := range []core.Readable{{WallOffset: 1}, {WallOffset: 2}} {
		var r Readable
		r.Start(time.Second)
		r.Publish(&core.Readable{Fresh: core.Fresh{At: 5, Index: 10}, WallOffset: 1})
		require.Equal(t, int64(5), r.freshAt.Load())
		r.Publish(&next)
		require.Equal(t, raft.Index(10), raft.Index(r.freshIndex.Load()))
		_, ok := r.Within(time.Hour, 6, time.Unix(0, 6+next.WallOffset))
		require.False(t, ok)
	}
}
