package vfs

import (
	"bytes"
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
