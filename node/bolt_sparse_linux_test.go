package node_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/raft"
)

// sparseBoltLog copies a log to dir as rsync -S would. Its commands consist of zeros, so their pages are holes, which
// are free if the log is compacted.
func sparseBoltLog(t *testing.T, dir string, isCompacted bool) (last raft.Index) {
	source := t.TempDir()
	s := openBolt(t, source)
	w := logmanager.Write{Group: "g"}
	for range 10 {
		last++
		w.Entries = append(w.Entries, raft.Entry{Term: 1, Index: last, Kind: raft.EntryCommand, Data: make([]byte, 40<<10)})
	}
	require.NoError(t, s.Write([]logmanager.Write{w}))
	if isCompacted {
		s.Compact("g", last)
	}
	content, err := os.ReadFile(filepath.Join(source, "log.db"))
	require.NoError(t, err)

	f, err := os.Create(filepath.Join(dir, "log.db"))
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Truncate(int64(len(content))))
	zeros := make([]byte, os.Getpagesize())
	for at := 0; at < len(content); at += len(zeros) {
		if block := content[at:min(at+len(zeros), len(content))]; !bytes.Equal(block, zeros) {
			_, err := f.WriteAt(block, int64(at))
			require.NoError(t, err)
		}
	}
	return last
}

func loadBolt(t *testing.T, dir string) *boltlog.Store {
	s := openBolt(t, dir)
	_, err := s.Load("g")
	require.NoError(t, err)
	return s
}

// requireFreePagesWork appends a command that fits into the free pages of the file.
func requireFreePagesWork(t *testing.T, s *boltlog.Store, last raft.Index) {
	entry := raft.Entry{Term: 1, Index: last + 1, Kind: raft.EntryCommand, Data: make([]byte, 100<<10)}
	require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{entry}}}))
}

// The disk fills up before the store's first write.
func TestSparseBoltLogOnAFullDisk(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		last := sparseBoltLog(t, dir, true)
		s := loadBolt(t, dir)
		fillDisk(t, dir)
		requireFreePagesWork(t, s, last)
	})
}

// The store opens on a disk that is too full for its holes, and has room only for a while, without a write.
func TestSparseBoltLogIsAllocatedWhenRoomReturns(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		last := sparseBoltLog(t, dir, true)
		ballast := fillDisk(t, dir)
		info, err := os.Stat(ballast)
		require.NoError(t, err)
		require.NoError(t, os.Truncate(ballast, info.Size()-64<<10))
		s := loadBolt(t, dir)

		require.NoError(t, os.Remove(ballast))
		require.NoError(t, s.Check())
		fillDisk(t, dir)
		requireFreePagesWork(t, s, last)
	})
}

// A tmpfs needs space even to map a hole for reading. An operator who is told that the log is corrupt would delete it.
func TestSparseBoltLogOnAFullTmpfsIsNotCorrupt(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		last := sparseBoltLog(t, dir, false)
		s, err := boltlog.Open(filepath.Join(dir, "log.db"), boltlog.Options{Peer: "n1"})
		require.NoError(t, err)
		ballast := fillDisk(t, dir)
		_, err = s.Load("g")
		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.NotErrorIs(t, err, raft.ErrCorrupt)
		require.NoError(t, s.Close())

		require.NoError(t, os.Remove(ballast))
		stored, err := openBolt(t, dir).Load("g")
		require.NoError(t, err)
		require.Equal(t, last, stored.Last.Index)
	})
}

// The default log opens on a disk that is too full for its holes, and has room only for a while.
func TestSparseSegmentIsAllocatedWhenRoomReturns(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		const size = 1 << 20
		o := logmanager.SegmentOptions{Peer: "n1", FirstSegmentBytes: size}
		s, err := logmanager.OpenDir(dir, o)
		require.NoError(t, err)
		require.NoError(t, s.Close())
		segment := filepath.Join(dir, "log-00000001.seg")
		require.NoError(t, errors.Join(os.Truncate(segment, 16<<10), os.Truncate(segment, size)))
		ballast := fillDisk(t, dir)
		s, err = logmanager.OpenDir(dir, o)
		require.NoError(t, err)
		defer s.Close()

		require.NoError(t, os.Remove(ballast))
		time.Sleep(5 * time.Second)
		require.NoError(t, s.Check())
		fillDisk(t, dir)
		entry := raft.Entry{Term: 1, Index: 1, Kind: raft.EntryCommand, Data: make([]byte, 100<<10)}
		w := logmanager.Write{Group: "g", HardState: &raft.HardState{Term: 1}, Entries: []raft.Entry{entry}}
		require.NoError(t, s.Write([]logmanager.Write{w}))
	})
}
