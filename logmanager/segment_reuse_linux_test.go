package logmanager_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// retireFirst completes the first segment, lets hold get at it, and writes on until it is retired.
// The function that hold returns must then still read the same bytes.
func retireFirst(t *testing.T, hold func(name string) func() ([]byte, error)) {
	dir := t.TempDir()
	s, err := logmanager.OpenSegments(vfs.OS(), dir, segmentsOf(16<<10))
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	write := func(i, compact raft.Index) {
		one := []raft.Entry{entry(0, i, strings.Repeat("x", 10<<10))}
		require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: one, Compact: compact}}))
		require.NoError(t, s.Prepare())
	}
	write(1, 0)
	write(2, 0)
	first := filepath.Join(dir, "log-00000001.seg")
	before, err := os.ReadFile(first)
	require.NoError(t, err)
	read := hold(first)
	write(3, 2)
	write(4, 3)
	require.NoFileExists(t, first)
	after, err := read()
	require.NoError(t, err)
	require.True(t, bytes.Equal(before, after), "the file was overwritten")
}

func TestLinkedSegmentIsNotReused(t *testing.T) {
	retireFirst(t, func(name string) func() ([]byte, error) {
		link := filepath.Join(t.TempDir(), "link")
		require.NoError(t, os.Link(name, link))
		return func() ([]byte, error) { return os.ReadFile(link) }
	})
}

func TestOpenSegmentIsNotReused(t *testing.T) {
	retireFirst(t, func(name string) func() ([]byte, error) {
		f, err := os.Open(name)
		require.NoError(t, err)
		t.Cleanup(func() { _ = f.Close() })
		_, _, errno := syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETLEASE, syscall.F_WRLCK)
		if errno != syscall.EAGAIN { // the store has it open, too
			t.Skip("the system does not tell whether a file is open:", errno)
		}
		return func() ([]byte, error) { return io.ReadAll(f) }
	})
}

func TestUnusedFileCanBeReused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	require.NoError(t, syscall.Mknod(name, syscall.S_IFREG|0o600, 0)) // no child inherits it
	require.False(t, vfs.UsedElsewhere(vfs.OS(), name))
}
