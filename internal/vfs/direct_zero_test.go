package vfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// onFullDisk is a file that can only be overwritten.
type onFullDisk struct{ File }

func (onFullDisk) prefetch(_, _ int64)        {}
func (onFullDisk) zeroRange(_, _ int64) error { return ErrNoSpace }

func TestZeroOnFullDisk(t *testing.T) {
	f, err := OS().Create(filepath.Join(t.TempDir(), "file"))
	require.NoError(t, err)
	defer f.Close()
	data := bytes.Repeat([]byte{1}, 3*len(zeros))
	_, err = f.WriteAt(data, 0)
	require.NoError(t, err)
	require.NoError(t, Zero(onFullDisk{f}, 100, int64(len(data))))
	_, err = f.ReadAt(data, 0)
	require.NoError(t, err)
	require.Equal(t, 100, len(bytes.TrimRight(data, "\x00")))
}

func TestWriteZerosDirectly(t *testing.T) {
	const block = 4096
	name := filepath.Join(t.TempDir(), "file")
	want := bytes.Repeat([]byte{1}, len(zeros)+2*block)
	require.NoError(t, os.WriteFile(name, want, 0o600))
	require.ErrorIs(t, WriteZerosDirectly(OS(), name, 1, block), errors.ErrUnsupported)
	err := WriteZerosDirectly(OS(), name, block, int64(len(zeros)))
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this file system has no direct writes")
	}
	require.NoError(t, err)
	clear(want[block : block+len(zeros)])
	got, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got))
}
