package logmanager_test

import (
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// TestReleasedEntriesAreFreed: small entries make the array long. Large entries that are appended
// and released afterwards must not stay in memory until the array is full.
func TestReleasedEntriesAreFreed(t *testing.T) {
	const cache, large = 64 << 10, 1 << 10
	manager, err := logmanager.New(logmanager.Stored{HardState: raft.HardState{Term: 1}},
		raft.SnapshotMeta{}, cache)
	require.NoError(t, err)
	pass := func(bytes int) weak.Pointer[byte] {
		data := make([]byte, bytes)
		e, _ := raft.MakeEntry(nil, 1, manager.Last().Index+1, raft.EntryCommand, data)
		require.NoError(t, manager.Append(e))
		var w logmanager.Write
		require.True(t, manager.TakeWrite(&w))
		manager.Written(w.Seq)
		manager.Release(manager.Last().Index)
		return weak.Make(&e.Data[0])
	}
	for range 10_000 {
		pass(8)
	}
	// Memory is measured all the time: it falls when the array is replaced.
	var all []weak.Pointer[byte]
	for n := range 2000 {
		all = append(all, pass(large))
		if n%100 != 0 {
			continue
		}
		runtime.GC()
		alive := 0
		for _, p := range all {
			if p.Value() != nil {
				alive++
			}
		}
		require.Positive(t, alive, "the cache")
		require.LessOrEqual(t, alive*large, 2*cache+large, "bytes in memory after %d entries", n+1)
	}
	require.LessOrEqual(t, manager.CachedBytes(), cache)
}
