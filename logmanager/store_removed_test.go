//go:build unix

package logmanager_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/raft"
)

// TestStoreNoticesRemoval: a store on the operating system's files says when a restart would not
// find them. An open file alone does not show that.
func TestStoreNoticesRemoval(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	segments, err := logmanager.OpenDir(dir, options())
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "log.db")
	bolt, err := boltlog.Open(file, boltlog.Options{Peer: "p1"})
	require.NoError(t, err)
	for path, s := range map[string]logmanager.CheckedStore{dir: segments, file: bolt} {
		require.NoError(t, s.Check())
		require.NoError(t, os.Rename(path, path+".moved"))
		require.ErrorIs(t, s.Check(), raft.ErrLostLog)
		require.NoError(t, os.Rename(path+".moved", path))
		require.NoError(t, s.Check())
		require.NoError(t, os.RemoveAll(path))
		require.ErrorIs(t, s.Check(), raft.ErrLostLog)
		require.NoError(t, s.Close())
	}
}

// Appends to a segment that was deleted, or replaced by a copy, would succeed and be missing after a restart.
func TestStoreNoticesTheLossOfItsLastSegment(t *testing.T) {
	for name, open := range map[string]func(dir string) (logmanager.CheckedStore, error){
		"member": func(dir string) (logmanager.CheckedStore, error) { return logmanager.OpenDir(dir, options()) },
		"host": func(dir string) (logmanager.CheckedStore, error) {
			return logmanager.OpenShared(vfs.OS(), dir, options())
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s, err := open(dir)
			require.NoError(t, err)
			defer s.Close()
			segment := filepath.Join(dir, "log-00000001.seg")
			content, err := os.ReadFile(segment)
			require.NoError(t, err)
			require.NoError(t, s.Check())

			require.NoError(t, os.Rename(segment, segment+".moved"))
			require.ErrorIs(t, s.Check(), raft.ErrLostLog)
			require.NoError(t, os.WriteFile(segment, content, 0o600))
			require.ErrorIs(t, s.Check(), raft.ErrLostLog)
			require.NoError(t, os.Rename(segment+".moved", segment))
			require.NoError(t, s.Check())
		})
	}
}

// Programs call Check from their probes, while the member replaces and deletes segments.
func TestCheckBesideWrites(t *testing.T) {
	s, err := logmanager.OpenDir(t.TempDir(), options())
	require.NoError(t, err)
	defer s.Close()
	written := make(chan error)
	go func() {
		var err error
		for i := raft.Index(1); i <= 30 && err == nil; i++ {
			entries := []raft.Entry{entry(1, i, string(make([]byte, 2000)))}
			err = s.Write([]logmanager.Write{
				{Seq: uint64(i), Group: "g", HardState: &raft.HardState{Term: 1}, Entries: entries, Compact: i - 1},
			})
		}
		written <- err
	}()

	for {
		select {
		case err := <-written:
			require.NoError(t, err)
			return
		default:
			require.NoError(t, s.Check())
		}
	}
}
