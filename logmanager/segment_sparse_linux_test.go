package logmanager_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
)

// A member on a full disk needs the unused part of its last segment, which a sparse copy does not allocate.
func TestOpeningAllocatesASparseCopy(t *testing.T) {
	const size = 1 << 20
	dir, o := t.TempDir(), logmanager.SegmentOptions{Peer: "p1", FirstSegmentBytes: size}
	segment := filepath.Join(dir, "log-00000001.seg")
	reopen := func() {
		s, err := logmanager.OpenDir(dir, o)
		require.NoError(t, err)
		require.NoError(t, s.Close())
	}
	isAllocated := func() bool {
		var stat syscall.Stat_t
		require.NoError(t, syscall.Stat(segment, &stat))
		return stat.Blocks*512 >= size
	}
	reopen()
	file, err := os.OpenFile(segment, os.O_RDWR, 0)
	require.NoError(t, err)
	defer file.Close()
	canAllocate := syscall.Fallocate(int(file.Fd()), 0, 0, size) == nil && isAllocated()
	require.NoError(t, file.Truncate(size/2))
	require.NoError(t, file.Truncate(size))
	if !canAllocate || isAllocated() {
		t.Skip("this file system has no preallocated or no sparse files")
	}

	reopen()

	require.True(t, isAllocated())
}
