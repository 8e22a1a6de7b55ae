package snapshot_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
)

const largeFile = 9 << 20

// collectLarge takes a snapshot with a large stream and a large linked file, lets somebody do
// something with the stream's file, and has the snapshot collected. It returns the number of steps.
func collectLarge(t *testing.T, continues bool, somebody func(file string)) (steps int) {
	dir := t.TempDir()
	s, table := open(t, vfs.OS(), filepath.Join(dir, "s")), filepath.Join(dir, "table")
	defer s.Close()
	require.NoError(t, os.WriteFile(table, nil, 0o600))
	require.NoError(t, os.Truncate(table, largeFile))
	w, err := s.Create(metaAt(at(10)))
	require.NoError(t, err)
	_, err = w.Write(make([]byte, largeFile))
	require.NoError(t, errors.Join(err, w.AddFile("table", table), os.Remove(table)))
	_, err = w.Commit()
	require.NoError(t, err)
	files, _ := filepath.Glob(filepath.Join(dir, "s", "snap-*", "state"))
	require.Len(t, files, 1)
	mustSave(t, vfs.OS(), s, at(11), state{})
	mustSave(t, vfs.OS(), s, at(12), state{})
	somebody(files[0])
	require.NoError(t, s.CollectPaced(0, func(int) bool { steps++; return continues }))
	require.Len(t, list(t, vfs.OS(), filepath.Join(dir, "s")), 2)
	return steps
}

func TestOnlyTheStreamIsFreedInSteps(t *testing.T) {
	slow.Test(t)
	name := filepath.Join(t.TempDir(), "probe")
	probe, err := vfs.OS().Create(name)
	require.NoError(t, err)
	defer probe.Close()
	require.NoError(t, os.Remove(name))
	if !probe.(vfs.Orphanable).Orphaned() {
		t.Skip("the file system can't tell whether a file is in use")
	}
	require.Equal(t, 8, collectLarge(t, true, func(string) {}), "none for the application's file")
	require.Equal(t, 1, collectLarge(t, false, func(string) {}))
}

func TestFileThatAnotherCanReadIsNeverShortened(t *testing.T) {
	slow.Test(t)
	named := filepath.Join(t.TempDir(), "link")
	require.Zero(t, collectLarge(t, true, func(file string) {
		require.NoError(t, os.Link(file, named))
	}))
	info, err := os.Stat(named)
	require.NoError(t, err)
	require.EqualValues(t, largeFile, info.Size(), "it has another name")

	var opened *os.File
	require.Zero(t, collectLarge(t, true, func(file string) {
		opened, err = os.Open(file)
		require.NoError(t, err)
	}))
	defer opened.Close()
	info, err = opened.Stat()
	require.NoError(t, err)
	require.EqualValues(t, largeFile, info.Size(), "it is open")
}
