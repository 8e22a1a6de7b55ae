package logmanager_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// BenchmarkSharedRestart opens a log in which groups have taken turns to write 100 entries each,
// and reads all of them.
func BenchmarkSharedRestart(b *testing.B) {
	const entries = 100
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for _, groups := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(groups), func(b *testing.B) {
			dir, o := b.TempDir(), logmanager.SegmentOptions{Peer: "p1"}
			before := heap()
			s, err := logmanager.OpenShared(vfs.OS(), dir, o)
			require.NoError(b, err)
			for i := range raft.Index(entries) {
				one := []raft.Entry{entry(0, i+1, string(make([]byte, 128)))}
				batch := make([]logmanager.Write, groups)
				for g := range batch {
					batch[g] = logmanager.Write{Group: raft.GroupID(fmt.Sprint("g", g)), Entries: one}
				}
				require.NoError(b, s.Write(batch))
			}
			for b.Loop() {
				require.NoError(b, s.Close())
				s, err = logmanager.OpenShared(vfs.OS(), dir, o)
				require.NoError(b, err)
				for _, id := range s.Groups() {
					read, err := s.Read(id, 1, entries, 1<<20, nil)
					require.NoError(b, err)
					require.Len(b, read, entries)
				}
			}
			b.ReportMetric((heap()-before)/float64(groups*entries), "heap-B/entry")
			require.NoError(b, s.Close())
		})
	}
}
