package pebblestate

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestRewriteDropsDeletedValuesFromEveryPiece(t *testing.T) {
	slow.Test(t)
	const valueBytes = 64 << 10
	const count = 3 * maxPieceBytes / 2 / valueBytes
	dir, random, mark := t.TempDir(), rand.NewChaCha8([32]byte{}), []byte("Zq7#Xw2!Kv9$Jm4%")
	s, err := New().OpenStore(t.Context(), kv.Options{Dir: dir, Logger: quiet})
	require.NoError(t, err)
	defer s.Close()
	keyOf := func(i uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, kv.RangeBytes), i) }
	isDoomed := func(i uint64) bool { return i%50 == 7 || i == count-1 }
	hasMark := func() bool {
		paths, _ := filepath.Glob(filepath.Join(dir, "*"))
		return slices.ContainsFunc(paths, func(path string) bool {
			content, _ := os.ReadFile(path) // a compaction may have removed the file
			return bytes.Contains(content, mark)
		})
	}
	writes, deletions, value := s.NewBatch(), s.NewBatch(), make([]byte, valueBytes)
	for i := range uint64(count) {
		_, _ = random.Read(value)
		if isDoomed(i) {
			copy(value[100:], mark)
			deletions.Delete(keyOf(i))
		}
		writes.Set(keyOf(i), value)
	}
	require.NoError(t, writes.Commit())
	require.NoError(t, s.Sync())
	require.NoError(t, s.(kv.Rewriter).Rewrite(t.Context()))
	require.True(t, hasMark())

	require.NoError(t, deletions.Commit())
	require.NoError(t, s.Sync())
	require.NoError(t, s.(kv.Rewriter).Rewrite(t.Context()))

	// Pebble removes the replaced files in the background.
	require.Eventually(t, func() bool { return !hasMark() }, time.Minute, 100*time.Millisecond)
	for i := range uint64(count) {
		_, found, err := s.Get(keyOf(i))
		require.NoError(t, err)
		require.Equal(t, !isDoomed(i), found)
	}
}
