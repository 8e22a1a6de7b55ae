package fsm_test

import (
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// This test stays outside package fsm. An example imports node, so a test inside the package would make go test compile
// the whole runtime a second time.
func TestBatchKeepsNoResultsOfEarlierEntries(t *testing.T) {
	var b fsm.Batch
	b.Reset(make([]raft.Entry, 3))
	var results []weak.Pointer[[1024]byte]
	for i := range b.Entries {
		result := new([1024]byte)
		b.SetResult(i, result)
		results = append(results, weak.Make(result))
	}
	b.Reset(make([]raft.Entry, 1))
	runtime.GC()
	for i, result := range results {
		require.True(t, result.Value() == nil, "the batch keeps result %d in memory", i)
	}
	require.Nil(t, b.Result(0))
}
