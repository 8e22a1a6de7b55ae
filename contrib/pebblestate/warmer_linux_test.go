package pebblestate

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/jraft-go/jraft/internal/kv"
)

func evict(t *testing.T, path string, offset, length int64) {
	t.Helper()
	f, err := os.Open(path)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Sync())
	require.NoError(t, unix.Fadvise(int(f.Fd()), offset, length, unix.FADV_DONTNEED))
}

// coldFile returns a file of which the page cache has only the start. It skips the test if a read can't notice that.
func coldFile(t *testing.T) (f vfs.File, path string, content []byte) {
	path, content = filepath.Join(t.TempDir(), "table"), noise(seeded(1), 1<<20)
	require.NoError(t, os.WriteFile(path, content, 0o600))
	f, err := vfs.Default.Open(path, vfs.RandomReadsOption)
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	// A fast disk may finish a read before the kernel would have to wait.
	misses := 0
	for range 40 {
		evict(t, path, 0, 0)
		if n, supported := readCached(f.Fd(), make([]byte, 1), 0); supported && n == 0 {
			misses++
		}
		_, err := f.ReadAt(make([]byte, 1), 0)
		require.NoError(t, err)
	}
	if misses < 20 {
		t.Skip("the temporary directory's file system reports too few misses of the page cache")
	}
	return f, path, content
}

func TestLookupFileReadsPartlyCachedBlocks(t *testing.T) {
	file, path, content := coldFile(t)
	f := &lookupFile{File: file, warmer: new(warmer)}
	defer f.Close()
	r := seeded(2)
	for range 100 {
		from, got := r.IntN(len(content)-1<<16), make([]byte, r.IntN(1<<16))
		evict(t, path, int64(from+r.IntN(1<<15)), 1<<14)
		_, err := f.ReadAt(got, int64(from))
		require.NoError(t, err)
		require.Equal(t, content[from:from+len(got)], got)
	}

	n, err := f.ReadAt(make([]byte, 10), int64(len(content)-3))
	require.Equal(t, 3, n)
	require.ErrorIs(t, err, io.EOF)
}

func TestOnlyManyGetsOfAMemberWarmATable(t *testing.T) {
	coldFile(t)
	const records = 800
	dir, r := filepath.Join(t.TempDir(), "state"), seeded(3)
	member := kv.Options{Dir: dir, Logger: quiet}
	s, err := New().OpenStore(t.Context(), member)
	require.NoError(t, err)
	b, values := s.NewBatch(), map[uint64][]byte{}
	for i := range uint64(records) {
		values[i] = noise(r, 8<<10)
		b.Set(keyIn(1, i), values[i])
	}
	require.NoError(t, b.Commit())
	require.NoError(t, s.Sync())
	require.NoError(t, s.Close())

	warms := func(o kv.Options, gets int) bool {
		for _, name := range tablesIn(t, vfs.Default, dir) {
			evict(t, filepath.Join(dir, name), 0, 0)
		}
		s, err := New().OpenStore(t.Context(), o)
		require.NoError(t, err)
		for _, i := range r.Perm(records)[:gets] {
			value, _, err := s.Get(keyIn(1, uint64(i)))
			require.NoError(t, err)
			require.Equal(t, values[uint64(i)], value)
		}
		require.NoError(t, s.Close())
		w := &s.(*store).resources.warmer
		require.False(t, w.busy.Load(), "the warmer has outlived the store")
		return !w.repaidAt.IsZero()
	}
	require.False(t, warms(member, 1))
	require.True(t, warms(member, records))
	require.False(t, warms(kv.Options{Dir: dir + ".copy", CopyOf: dir, Logger: quiet}, records))
}
