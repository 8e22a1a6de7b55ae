package vfs

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

type fullDisk struct{}

func (fullDisk) Free() int64                { return 0 }
func (fullDisk) Wrap(_ string, f File) File { return fullFile{f} }

type fullFile struct{ File }

func (fullFile) WriteAt([]byte, int64) (int, error) { return 0, ErrNoSpace }

func TestAttachedDiskCoversOnlyItsDirectory(t *testing.T) {
	root := t.TempDir()
	full, beside := filepath.Join(root, "n1"), filepath.Join(root, "n10")
	write := func(dir, name string) error {
		f, err := OS().Create(filepath.Join(dir, "log", name))
		require.NoError(t, err)
		defer f.Close()
		_, err = f.WriteAt([]byte{1}, 0)
		return err
	}
	require.NoError(t, OS().MkdirAll(filepath.Join(full, "log")))

	detach := Attach(full, fullDisk{})

	free, err := OS().Free(filepath.Join(full, "log"))
	require.NoError(t, err)
	require.Zero(t, free)
	require.ErrorIs(t, write(full, "a"), ErrNoSpace)
	require.ErrorIs(t, OS().MkdirAll(filepath.Join(full, "snapshot")), ErrNoSpace)
	require.NoError(t, OS().MkdirAll(filepath.Join(full, "log")), "an existing directory needs no space")
	require.NoError(t, OS().MkdirAll(filepath.Join(beside, "log")))
	require.NoError(t, write(beside, "a"))

	detach()

	require.NoError(t, write(full, "b"))
}
