package logmanager_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// TestTrailing compares with a plain list of sizes: the entries kept have the requested size, and
// little more.
func TestTrailing(t *testing.T) {
	const slack = 2*256<<10 + 200<<10 // one step at each end, and an entry
	rapid.Check(t, func(t *rapid.T) {
		manager, err := logmanager.New(logmanager.Stored{HardState: raft.HardState{Term: 1}},
			raft.SnapshotMeta{}, 1<<30)
		require.NoError(t, err)
		sizes := []int{0} // by index
		base := raft.Index(0)
		var w logmanager.Write
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				e, _ := raft.MakeEntry(nil, 1, manager.Last().Index+1, raft.EntryCommand,
					make([]byte, rapid.IntRange(0, 200<<10).Draw(t, "bytes")))
				require.NoError(t, manager.Append(e))
				sizes = append(sizes, e.FrameBytes())
				manager.TakeWrite(&w)
				manager.Written(w.Seq)
			},
			"truncate": func(t *rapid.T) {
				if manager.Last().Index == base {
					return
				}
				i := raft.Index(rapid.Uint64Range(uint64(base)+1, uint64(manager.Last().Index)).Draw(t, "i"))
				manager.Truncate(i)
				sizes = sizes[:i]
				manager.TakeWrite(&w)
				manager.Written(w.Seq)
			},
			"compact": func(t *rapid.T) {
				base = raft.Index(rapid.Uint64Range(uint64(base), uint64(manager.Last().Index)).Draw(t, "to"))
				manager.Compact(base)
				manager.TakeWrite(&w)
			},
			"": func(t *rapid.T) {
				limit := rapid.Int64Range(0, 4<<20).Draw(t, "limit")
				i := raft.Index(rapid.Uint64Range(uint64(base), uint64(manager.Last().Index)).Draw(t, "upto"))
				at := manager.Trailing(i, limit)
				require.LessOrEqual(t, at, i)
				size := int64(0)
				for k := max(at, base) + 1; k <= i; k++ {
					size += int64(sizes[k])
				}
				if at > base {
					require.GreaterOrEqual(t, size+slack, limit, "enough is kept")
				}
				require.LessOrEqual(t, size, limit+slack, "not much more is kept")

				after := int64(0)
				for _, n := range sizes[i+1:] {
					after += int64(n)
				}
				require.InDelta(t, after, manager.BytesAfter(i), slack)
				if after == 0 {
					require.Zero(t, manager.BytesAfter(i))
				}
			},
		})
	})
}
