package pebblestate

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
)

func TestRealDiskFillsUpAndGetsRoom(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("can't mount a small tmpfs:", err)
	}
	defer func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) }()
	options := kv.Options{Dir: filepath.Join(dir, "state"), Logger: quiet}
	s, err := New().OpenStore(t.Context(), options)
	require.NoError(t, err)
	var w writer
	require.NoError(t, w.checkpoint(s))
	ballast := filepath.Join(dir, "ballast")
	require.ErrorIs(t, os.WriteFile(ballast, make([]byte, 1<<20), 0o600), syscall.ENOSPC)

	done := make(chan error)
	go func() { done <- w.checkpoint(s) }()
	require.Eventually(t, s.IsFull, time.Minute, time.Millisecond)
	requirePrefix(t, s, 2, 2)
	require.NoError(t, os.Remove(ballast))
	require.NoError(t, <-done)
	require.NoError(t, s.Close())

	s, err = New().OpenStore(t.Context(), options)
	require.NoError(t, err)
	requirePrefix(t, s, 2, 2)
	require.NoError(t, s.Close())
}
