package snapshot_test

import (
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// saveLinked takes a snapshot with one file, which the state machine keeps.
func saveLinked(s *snapshot.Files, last raft.LogID, file string) error {
	w, err := s.Create(metaAt(last))
	if err != nil {
		return err
	}
	defer w.Abort()
	if err := w.AddFile("table", file); err != nil {
		return err
	}
	_, err = w.Commit()
	return err
}

// TestFailedSyncOfLinkedFile: after a failed sync the kernel may have dropped the pages, and the
// next sync succeeds. The state machine adds the same file to every snapshot, so it must never be
// linked again, neither by this process nor by the next one.
func TestFailedSyncOfLinkedFile(t *testing.T) {
	for i := range 4 {
		restart, op := i%2 == 1, []vfs.Op{vfs.OpSync, vfs.OpSyncData}[i/2]
		files := mem(1)
		s := open(t, files, "s")
		data := noise(5, chunk+3000)
		require.NoError(t, put(files, "table", data))
		files.Fail(op, 1, syscall.EIO)
		require.ErrorIs(t, saveLinked(s, at(1), "table"), syscall.EIO)
		if restart {
			files.Kill()
			s = open(t, files, "s")
		}
		for i := 1; i <= 2; i++ {
			require.NoError(t, saveLinked(s, at(i), "table"))
			after := files.Clone()
			after.Crash(vfs.KeepNone)
			found := open(t, after, "s")
			require.Empty(t, found.Problems())
			requireState(t, state{"": {}, "table": data}, found, at(i))
		}
	}
}

// TestFailedSyncOfInstall: a sync fails during an install, and the chunks stay, because the process
// ends or the disk refuses to remove them. The next install reuses them, and what it publishes is
// durable.
func TestFailedSyncOfInstall(t *testing.T) {
	slow.Test(t)
	l := newLife(t)
	for _, killed := range []bool{true, false} {
		for _, op := range []vfs.Op{vfs.OpSync, vfs.OpSyncData} {
			failures := 0
			for n := 1; ; n++ {
				files, s := l.begin(t, 1)
				in, err := s.Install(l.metas[3])
				require.NoError(t, err)
				files.Fail(op, n, syscall.EIO)
				if err = l.carry(in); err == nil {
					break // fewer syncs than that
				}
				require.ErrorIs(t, err, syscall.EIO)
				failures++
				if killed {
					files.Kill()
					s = open(t, files, "s")
				} else {
					files.Fail(vfs.OpRemove, 1, syscall.EIO)
					require.ErrorIs(t, in.Close(), syscall.EIO)
				}
				require.NoError(t, l.install(s, 3))
				files.Crash(vfs.KeepNone)
				_, err = l.check(files, 3)
				require.NoError(t, err, "killed: %v, %v %d", killed, op, n)
			}
			require.Positive(t, failures)
		}
	}
}

// TestInstallReportsWhatItReads: an install that continues after a restart first verifies all that
// is here. That can take hours, and counts as progress. Otherwise the leader would stop waiting for
// the follower.
func TestInstallReportsWhatItReads(t *testing.T) {
	source, files := mem(1), mem(2)
	from := open(t, source, "s")
	meta := mustSave(t, source, from, at(9), state{"": noise(1, 6*chunk)})
	to := open(t, files, "s")
	in, err := to.Install(meta)
	require.NoError(t, err)
	count := 0
	transfer(t, from, in, func(fileChunk) bool { count++; return count > 5 })
	require.NoError(t, in.Close())

	var seen []int64
	watch := &watching{FS: files}
	files.Kill()
	to, err = snapshot.Open(watch, "s", options())
	require.NoError(t, err)
	in, err = to.Install(meta)
	require.NoError(t, err)
	watch.read = func(name string) {
		if path.Base(name) == snapshot.ContentName(0) {
			seen = append(seen, in.Bytes())
		}
	}
	request, ok := in.NextRequest() // the manifest
	require.True(t, ok)
	reply, err := from.Serve(0, request, nil)
	require.NoError(t, err)
	require.NoError(t, in.HandleReply(request, reply))
	// Chunk 4 is missing.
	require.Equal(t, []int64{0, chunk, 2 * chunk, 3 * chunk, 4 * chunk, 4 * chunk}, seen)
	require.EqualValues(t, 5*chunk, in.Bytes())
}

// watching calls read before each read of a file that was opened for reading only.
type watching struct {
	vfs.FS
	read func(name string)
}

func (w *watching) OpenRead(name string) (vfs.File, error) {
	f, err := w.FS.OpenRead(name)
	return watchedFile{f, w, name}, err
}

type watchedFile struct {
	vfs.File
	w    *watching
	name string
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	if f.w.read != nil {
		f.w.read(f.name)
	}
	return f.File.ReadAt(p, off)
}

// TestRemovalOfDamagedIsInterrupted: a snapshot replaces a damaged one up to the same entry, and
// removing that one fails halfway. Later calls no longer expect it.
func TestRemovalOfDamagedIsInterrupted(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpRename, vfs.OpSyncDir, vfs.OpRemove, vfs.OpList} {
		for n := 1; n <= 5; n++ {
			files := mem(1)
			s := open(t, files, "s")
			for i := 1; i <= 3; i++ {
				mustSave(t, files, s, at(i), state{"": noise(1, 100)})
			}
			bad := path.Join("s", snapshot.PublishedName(at(3)), snapshot.ContentName(0))
			require.NoError(t, files.FlipBit(bad, 5, 0))
			require.ErrorIs(t, s.Verify(at(3)), raft.ErrCorrupt)
			w, err := s.Create(metaAt(at(3)))
			require.NoError(t, err)
			files.Fail(op, n, syscall.EIO)
			_, err = w.Commit()
			files.ClearFaults()
			require.NoError(t, s.Collect(0), "%v %d, commit: %v", op, n, err)
			for i := 4; i <= 5; i++ {
				mustSave(t, files, s, at(i), state{"": noise(1, 100)})
			}
			require.NoError(t, s.Collect(0), "%v %d, commit: %v", op, n, err)
			require.Len(t, s.All(), 2)
		}
	}
}
