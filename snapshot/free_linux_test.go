package snapshot_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
)

const largeFile = 9 << 20

// collectLarge takes a snapshot with a large linked file, lets its owner do something with that
// file, and has the snapshot collected. It returns the number of steps.
func collectLarge(t *testing.T, continues bool, owner func(file string)) (steps int) {
	dir := t.TempDir()
	s, table := open(t, vfs.OS(), filepath.Join(dir, "s")), filepath.Join(dir, "table")
	defer s.Close()
	require.NoError(t, os.WriteFile(table, nil, 0o600))
	require.NoError(t, os.Truncate(table, largeFile))
	require.NoError(t, saveLinked(s, at(10), table))
	mustSave(t, vfs.OS(), s, at(11), state{})
	mustSave(t, vfs.OS(), s, at(12), state{})
	owner(table)
	require.NoError(t, s.CollectPaced(0, func(int) bool { steps++; return continues }))
	require.Len(t, list(t, vfs.OS(), filepath.Join(dir, "s")), 2)
	return steps
}

func TestLargeFileIsFreedInSteps(t *testing.T) {
	name := filepath.Join(t.TempDir(), "probe")
	probe, err := vfs.OS().Create(name)
	require.NoError(t, err)
	defer probe.Close()
	remove := func(file string) { require.NoError(t, os.Remove(file)) }
	if remove(name); !probe.(vfs.Orphanable).Orphaned() {
		t.Skip("the file system grants no leases")
	}
	require.Equal(t, 8, collectLarge(t, true, remove))
	require.Equal(t, 1, collectLarge(t, false, remove))
}

func TestFileThatAnotherCanReadIsNeverShortened(t *testing.T) {
	var named string
	require.Zero(t, collectLarge(t, true, func(file string) { named = file }))
	info, err := os.Stat(named)
	require.NoError(t, err)
	require.EqualValues(t, largeFile, info.Size(), "it has another name")

	var opened *os.File
	require.Zero(t, collectLarge(t, true, func(file string) {
		opened, err = os.Open(file)
		require.NoError(t, err)
		require.NoError(t, os.Remove(file))
	}))
	defer opened.Close()
	info, err = opened.Stat()
	require.NoError(t, err)
	require.EqualValues(t, largeFile, info.Size(), "it is open")
}
