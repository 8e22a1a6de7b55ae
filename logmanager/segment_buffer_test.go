package logmanager_test

import (
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// On ext4 and XFS, these appends are direct writes from the log's own buffer, which grows and is dropped on the way.
func TestAppendsOfMixedSizesSurviveReopening(t *testing.T) {
	slow.Test(t)
	dir, chance := t.TempDir(), rand.NewChaCha8([32]byte{})
	random := rand.New(chance)
	var all []raft.Entry
	for range 3 {
		s, err := logmanager.OpenSegments(vfs.OS(), dir, segmentsOf(32<<20))
		require.NoError(t, err)
		for range 15 {
			w := logmanager.Write{Group: "g"}
			for range 1 + random.IntN(6) {
				data := make([]byte, 1+random.IntN(2<<random.IntN(22)))
				_, _ = chance.Read(data)
				all = append(all, entry(0, raft.Index(len(all)+1), string(data)))
				w.Entries = append(w.Entries, all[len(all)-1])
			}
			require.NoError(t, s.Write([]logmanager.Write{w}))
		}
		require.NoError(t, s.Close())
	}

	s, err := logmanager.OpenSegments(vfs.OS(), dir, segmentsOf(32<<20))
	require.NoError(t, err)
	for _, want := range all {
		got, err := s.Read("g", want.Index, want.Index, 1, nil)
		require.NoError(t, err)
		require.True(t, same(want, got[0]), "entry %d", want.Index)
	}
	require.NoError(t, s.Close())
}

func TestLargeAppendsAreDirectAndGetNoZeros(t *testing.T) {
	files := &newBlocks{Mem: vfs.NewMem(source(1))}
	files.UseDirectWrites(4096)
	s, err := logmanager.OpenSegments(files, "log", segmentsOf(16<<20))
	require.NoError(t, err)
	written := int64(0)

	for i, size := range []int{3 << 20, 100, 2 << 20, 16 << 10} {
		e := entry(0, raft.Index(i+1), strings.Repeat("x", size))
		require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{e}}}))
		written += int64(size)
		require.InDelta(t, written, files.reached, 2*4096, "after %d bytes", size)
	}

	require.NoError(t, s.Close())
}

func TestLargeWriteAllocatesItsBufferOnce(t *testing.T) {
	s, err := logmanager.OpenSegments(vfs.OS(), t.TempDir(), segmentsOf(32<<20))
	require.NoError(t, err)
	const bytes, entries = 6 << 20, 1500
	w, data := logmanager.Write{Group: "g"}, strings.Repeat("x", bytes/entries)
	for i := range entries {
		w.Entries = append(w.Entries, entry(0, raft.Index(i+1), data))
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, s.Write([]logmanager.Write{w}))
	runtime.ReadMemStats(&after)

	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(3*bytes))
	require.NoError(t, s.Close())
}
