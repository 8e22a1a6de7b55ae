package boltlog

import (
	"errors"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

type syncHook struct {
	vfs.FS
	sync func(dir string) error
}

func (h syncHook) SyncDir(dir string) error { return h.sync(dir) }

func TestOpenSyncsTheDirectory(t *testing.T) {
	path, broken := filepath.Join(t.TempDir(), "log.db"), errors.New("broken")
	files := syncHook{vfs.OS(), func(dir string) error {
		require.FileExists(t, filepath.Join(dir, "log.db"))
		return broken
	}}
	for _, file := range []string{"a new file", "one whose name may not be durable"} {
		_, err := openOn(files, path, owner)
		require.ErrorIs(t, err, broken, file)
	}
}

func TestOpenCreatesTheDirectory(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "data", "n1", "log.db"), owner)
	require.NoError(t, err)
	require.NoError(t, s.Close())
}

func TestOnlyAWriteWithoutSpaceIsRepeated(t *testing.T) {
	require.True(t, repeatable(&fs.PathError{Op: "write", Err: syscall.ENOSPC}))
	require.False(t, repeatable(&fs.PathError{Op: "write", Err: syscall.EIO}))
	require.False(t, repeatable(&fs.PathError{Op: "sync", Err: syscall.ENOSPC}))
	require.False(t, repeatable(syscall.ENOSPC), "as fdatasync returns it")
}

func TestNewerEntryAndNewerBbolt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log.db")
	s, err := Open(path, owner)
	require.NoError(t, err)
	e, _ := raft.MakeEntry(nil, 0, 1, 15, nil)
	require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{e}}}))
	_, newerEntry := s.Load("g")
	require.NoError(t, s.Close())

	b := contentOf(t, path)
	meta, sum := b[pageHead:], fnv.New64a()
	order.PutUint32(meta[4:], metaVersion+1)
	sum.Write(meta[:metaBytes-8])
	order.PutUint64(meta[metaBytes-8:], sum.Sum64())
	require.NoError(t, os.WriteFile(path, b, 0o600))
	_, newerBbolt := Open(path, owner)

	for _, err := range []error{newerEntry, newerBbolt} {
		require.ErrorIs(t, err, raft.ErrFormat)
		require.NotErrorIs(t, err, raft.ErrCorrupt)
	}
}
