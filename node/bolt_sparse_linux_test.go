package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/raft"
)

// sparseBoltLog copies a log to dir as rsync -S would. Its free pages have held commands of zeros, so they are holes.
func sparseBoltLog(t *testing.T, dir string) (last raft.Index) {
	source := t.TempDir()
	s := openBolt(t, source)
	w := logmanager.Write{Group: "g"}
	for range 10 {
		last++
		w.Entries = append(w.Entries, raft.Entry{Term: 1, Index: last, Kind: raft.EntryCommand, Data: make([]byte, 40<<10)})
	}
	require.NoError(t, s.Write([]logmanager.Write{w}))
	s.Compact("g", last)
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
		last := sparseBoltLog(t, dir)
		s := loadBolt(t, dir)
		fillDisk(t, dir)
		requireFreePagesWork(t, s, last)
	})
}

// The store opens on a disk that is too full for its holes, and has room only for a while, without a write.
func TestSparseBoltLogIsAllocatedWhenRoomReturns(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "8m", func(t *testing.T, dir string) {
		last := sparseBoltLog(t, dir)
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
