package logmanager_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// TestWriteContinuesWhenSpaceReturns fills the disk again and again, and frees a few bytes at a
// time. A call that was interrupted continues, so that the log is the same as with enough space.
// After a crash in between the log has the beginning of the call.
func TestWriteContinuesWhenSpaceReturns(t *testing.T) {
	slow.Test(t)
	stopped := 0
	for seed := range uint64(40) {
		l := &life{t: t, files: diskOf(seed), rng: source(seed), sure: newModel()}
		require.NoError(t, l.open())
		for call := range 40 {
			l.what = fmt.Sprintf("seed %d, call %d", seed, call)
			batch := randomCall(l.rng, l.sure)
			l.maybe = steps(batch)
			l.files.SetSpace(int64(l.rng.IntN(3000)))
			if l.rng.IntN(2) == 0 { // as where a write needs new space, although the file has its own
				l.files.Fail(vfs.OpWrite, 1+l.rng.IntN(3), vfs.ErrNoSpace)
			}
			err := l.s.Write(batch)
			for ; err != nil; err = l.s.Write(batch) {
				require.ErrorIs(t, err, logmanager.ErrAgain, l.what)
				require.ErrorIs(t, err, raft.ErrDiskFull, l.what)
				stopped++
				if l.rng.IntN(8) == 0 {
					break
				}
				l.files.SetSpace(int64(l.rng.IntN(6000)))
			}
			l.files.SetSpace(-1)
			l.files.ClearFaults()
			if err != nil { // the life ends, by a crash or by Close
				if l.rng.IntN(2) == 0 {
					require.NoError(t, l.s.Close())
				}
				l.crash(l.rng.IntN(6))
				require.NoError(t, l.open())
				continue
			}
			l.sure.apply(batch...)
			l.maybe = nil
			diff, err := l.sure.differs(l.s, testGroups...)
			require.NoError(t, err)
			require.Empty(t, diff, l.what)
		}
		l.files.Crash(vfs.KeepNone)
		require.NoError(t, l.open())
	}
	require.Greater(t, stopped, 300)
}

// TestSegmentsShrink: if the planned size does not fit, smaller segments use up the disk, and as
// much can be written as Room says.
func TestSegmentsShrink(t *testing.T) {
	files := vfs.NewMem(source(1))
	const disk = 3 << 20
	files.SetCapacity(disk)
	o := options()
	o.FirstSegmentBytes, o.MaxSegmentBytes = 64<<10, 64<<20
	s, err := logmanager.OpenSegments(files, "log", o)
	require.NoError(t, err)
	put(t, s, 1, "one", "g")
	written, index := 0, raft.Index(1)
	for err == nil {
		room := s.Room()
		e := entry(2, index+1, strings.Repeat("x", 10<<10))
		err = s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{e}}})
		if int64(e.FrameBytes()) <= room {
			require.NoError(t, err, "entry %d of %d bytes, room for %d", index+1, e.FrameBytes(), room)
		}
		if err == nil {
			index++
			written += e.FrameBytes()
			_ = s.Prepare() // it may find no space
		}
	}
	require.ErrorIs(t, err, raft.ErrDiskFull)
	require.Less(t, s.Room(), int64(20<<10))
	require.Greater(t, written, disk*8/10, "bytes of entries on a disk of %d", disk)

	// A snapshot makes the entries superfluous. That is in a write behind the waiting one, and frees
	// the space for it.
	s.Compact("g", index)
	require.NoError(t, s.Prepare())
	require.Greater(t, s.Room(), int64(disk/8))
	last := entry(2, index+1, strings.Repeat("x", 10<<10))
	require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{last}}}))
	require.NoError(t, s.Close())
}

// TestOutOfDescriptors: continuing in a prepared segment needs no file descriptor. If one is
// needed, the write can be repeated.
func TestOutOfDescriptors(t *testing.T) {
	files := vfs.NewMem(source(1))
	s := openMem(t, files)
	put(t, s, 1, "one", "g")
	require.NoError(t, s.Prepare())
	files.SetOpenFiles(files.OpenFiles())
	large := func(index raft.Index) []logmanager.Write {
		e := entry(2, index, strings.Repeat("x", 1500))
		return []logmanager.Write{{Group: "g", Entries: []raft.Entry{e}}}
	}
	require.NoError(t, s.Write(large(2)))
	require.NoError(t, s.Write(large(3)))
	require.Contains(t, segmentFiles(t, files), "log-00000002.seg")
	require.ErrorIs(t, s.Prepare(), vfs.ErrNoFiles)
	err := s.Write(large(4))
	require.ErrorIs(t, err, logmanager.ErrAgain)
	require.ErrorIs(t, err, vfs.ErrNoFiles)
	require.NotErrorIs(t, err, raft.ErrCorrupt)
	files.SetOpenFiles(-1)
	require.NoError(t, s.Write(large(4)))
	require.Equal(t, raft.Index(4), lastIndex(t, s, "g"))
	require.NoError(t, s.Close())
}

// TestLostEnd: a log that has lost its end is rejected, if that end was there when the newest
// segment was begun or the store was closed.
func TestLostEnd(t *testing.T) {
	for _, closed := range []bool{false, true} {
		files := vfs.NewMem(source(1))
		s := openMem(t, files)
		for i := raft.Index(1); i <= 30; i++ {
			put(t, s, i, strings.Repeat("x", 200), "a", "b")
		}
		if closed {
			require.NoError(t, s.Close())
		}
		files.Crash(vfs.KeepNone)
		names := segmentFiles(t, files)
		newest := "log/" + names[len(names)-1]

		gone := files.Clone()
		require.NoError(t, gone.Remove(newest))
		_, err := logmanager.OpenSegments(gone, "log", options())
		require.ErrorIs(t, err, raft.ErrCorrupt)
		require.ErrorContains(t, err, newest+" at offset 0: the file is missing")

		wiped := files.Clone()
		f, err := wiped.Open(newest)
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, 1400), 600)
		require.NoError(t, err)
		_, err = logmanager.OpenSegments(wiped, "log", options())
		if closed {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			require.ErrorContains(t, err, newest)
			require.ErrorContains(t, err, "was durable")
		}

		for _, name := range names { // all of them
			require.NoError(t, files.Remove("log/"+name))
		}
		_, err = logmanager.OpenSegments(files, "log", options())
		require.ErrorIs(t, err, raft.ErrCorrupt)
	}
}

// TestDamageThatASnapshotCovers: an unreadable segment is ignored if a later one begins where a
// snapshot ends, or before.
func TestDamageThatASnapshotCovers(t *testing.T) {
	for _, sick := range []string{"log/log-00000001.seg", "log/log-00000003.seg"} {
		files := filled(t)
		require.NoError(t, files.FlipBit(sick, 700, 1))
		o := options()
		_, err := logmanager.OpenSegments(files, "log", o)
		require.ErrorIs(t, err, raft.ErrCorrupt)
		o.Covered = func(raft.GroupID) raft.Index { return 0 }
		_, err = logmanager.OpenSegments(files, "log", o)
		require.ErrorIs(t, err, raft.ErrCorrupt, "entries that are needed")
		require.ErrorContains(t, err, sick)

		o.Covered = func(raft.GroupID) raft.Index { return 20 }
		s, err := logmanager.OpenSegments(files, "log", o)
		require.NoError(t, err)
		stored, err := s.Load("a")
		require.NoError(t, err)
		require.Equal(t, raft.LogID{Term: 2, Index: 30}, stored.Last)
		require.Equal(t, hard(2, "p2"), &stored.HardState)
		require.Greater(t, stored.Base.Index, raft.Index(0))
		require.LessOrEqual(t, stored.Base.Index, raft.Index(20))
		put(t, s, 31, "continues", "a", "b")
		require.NoError(t, s.Prepare())
		require.NotContains(t, segmentFiles(t, files), sick[4:], "what is damaged goes")
		require.NoError(t, s.Close())
		require.Equal(t, raft.Index(31), lastIndex(t, openMem(t, files), "b"))
	}
}

// TestErrorNamesTheFile: the error has the segment's final name, not the temporary one under which
// nobody would find it.
func TestErrorNamesTheFile(t *testing.T) {
	files := vfs.NewMem(source(1))
	s := openMem(t, files)
	files.Fail(vfs.OpWrite, 1, errors.New("broken"))
	err := s.Write([]logmanager.Write{{Group: "g", HardState: hard(1, "")}})
	require.ErrorContains(t, err, "log-00000001.seg")
	require.NotContains(t, err.Error(), ".new")
}

// TestSizesOfAStoredLog: the sizes of a log include the entries that it had at the start.
func TestSizesOfAStoredLog(t *testing.T) {
	files := vfs.NewMem(source(1))
	o := options()
	o.FirstSegmentBytes, o.MaxSegmentBytes = 1<<20, 4<<20
	for round := range 2 {
		s, err := logmanager.OpenSegments(files, "log", o)
		require.NoError(t, err)
		stored, err := s.Load("g")
		require.NoError(t, err)
		tail, err := logmanager.New(stored, raft.SnapshotMeta{}, 0)
		require.NoError(t, err)
		if round == 1 { // 1000 entries of 10 KiB and 25 bytes
			at := tail.Trailing(1000, 2<<20)
			require.InDelta(t, 1000-(2<<20)/(10<<10), float64(at), 60)
			require.Zero(t, tail.Trailing(1000, 20<<20))
			return
		}
		for i := raft.Index(1); i <= 1000; i++ {
			put(t, s, i, strings.Repeat("x", 10<<10), "g")
		}
		require.NoError(t, s.Close())
	}
}
