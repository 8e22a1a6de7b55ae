package logmanager

import (
	"bufio"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
)

// hostBeforePurge returns the log of a Host on a disk with ample room, and the archived files that have a removed group.
func hostBeforePurge(t *testing.T) (w *archiveWorld, names []string) {
	w = newArchiveWorld(t, 1, true)
	w.files.SetCapacity(4 * ampleRoom)
	for len(w.archivedFiles()) < 8 {
		for _, g := range w.groups {
			w.compact(g)
		}
		w.settle()
	}
	w.remove(w.groups[0])
	names = slices.DeleteFunc(w.namesWithRemovedGroups(), func(name string) bool { return !isArchived(name) })
	require.Greater(t, len(names), 1)
	return w, names
}

func TestProtectedFileDoesNotBlockErasure(t *testing.T) {
	w, names := hostBeforePurge(t)
	w.restartOn(protectedArchive{w.files, "/log/" + names[0]})

	w.store.Purge()
	w.finishErasure()

	require.Equal(t, names[:1], w.namesWithRemovedGroups())
	_, due := w.archive.NextErasure()
	require.Empty(t, due)
}

// orphanableArchive lets archived files be freed in steps, as on Linux.
type orphanableArchive struct{ vfs.FS }

func (a orphanableArchive) Open(name string) (vfs.File, error) {
	file, err := a.FS.Open(name)
	if err != nil || !isArchived(name) {
		return file, err
	}
	return orphanableFile{file, a.FS, path.Base(name)}, nil
}

type orphanableFile struct {
	vfs.File
	files vfs.FS
	name  string
}

func (f orphanableFile) Orphaned() bool {
	names, err := f.files.List("/log")
	return err == nil && !slices.Contains(names, f.name)
}

func TestErasureFreesReplacedFilesInSteps(t *testing.T) {
	w, names := hostBeforePurge(t)
	w.restartOn(orphanableArchive{w.files})
	w.settle()
	var freed []string
	w.store.spares.freeLater = func(file vfs.File) bool {
		if w.hasRemovedGroup(file) {
			freed = append(freed, file.(orphanableFile).name)
		}
		return false
	}

	w.store.Purge()
	w.finishErasure()

	require.Subset(t, freed, names)
	w.check()
}

func TestErasureReplacesNoOpenFileOnWindows(t *testing.T) {
	w, _ := hostBeforePurge(t)
	w.files.UseWindowsRules()
	w.store.spares.freeLater = func(vfs.File) bool { return false }
	require.True(t, w.store.spares.freesInSteps())

	w.store.Purge()
	w.finishErasure()

	require.Empty(t, w.namesWithRemovedGroups())
	w.check()
}

func TestArchiveFileIsWrittenBackInPieces(t *testing.T) {
	w := newArchiveWorld(t, 1, true)
	before := w.files.Count(vfs.OpSyncData)

	_, err := w.store.writeTemporary(func(out *bufio.Writer) error {
		_, err := out.Write(make([]byte, 3*writeBackBytes+1))
		return err
	})

	require.NoError(t, err)
	require.Equal(t, before+3, w.files.Count(vfs.OpSyncData), "each WriteBack counts as a SyncData")
}
