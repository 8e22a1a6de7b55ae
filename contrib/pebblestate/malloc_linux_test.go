//go:build cgo && !race

package pebblestate

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

func TestCacheComesFromTheMainArena(t *testing.T) {
	readMaps := func() string {
		maps, err := os.ReadFile("/proc/self/maps")
		require.NoError(t, err)
		return string(maps)
	}
	if !strings.Contains(readMaps(), "libc.so.6") {
		t.Skip("the program doesn't use the GNU C library")
	}
	if os.Getenv("MALLOC_ARENA_MAX") != "" {
		t.Skip("MALLOC_ARENA_MAX is set")
	}
	const size = 4 << 20
	s := open(t, vfs.NewMem())
	b := s.NewBatch()
	for i := range size / 1024 {
		b.Set(fmt.Append(nil, i), make([]byte, 1024))
	}
	require.NoError(t, b.Commit())
	require.NoError(t, s.Sync())

	require.Len(t, content(t, s), size/1024)

	var mainArenaBytes uint64
	for line := range strings.Lines(readMaps()) {
		var from, to uint64
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil && strings.Contains(line, "[heap]") {
			mainArenaBytes += to - from
		}
	}
	require.GreaterOrEqual(t, mainArenaBytes, uint64(size))
	require.NoError(t, s.Close())
}
