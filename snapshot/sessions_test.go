package snapshot_test

import (
	"bytes"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// TestSessions: the sessions are in the snapshot, in an installed copy and in a backup, and the
// state machine sees nothing of them.
func TestSessions(t *testing.T) {
	want := noise(1, chunk+7)
	from := open(t, mem(1), "snap")
	w, err := from.Create(raft.SnapshotMeta{Last: at(9), Configuration: configuration()})
	require.NoError(t, err)
	require.NoError(t, w.AddSessions(want))
	_, err = w.Write([]byte("state"))
	require.NoError(t, err)
	meta, err := w.Commit()
	require.NoError(t, err)
	require.Zero(t, meta.Files)
	check := func(r snapshot.Reader) {
		t.Helper()
		got, err := r.Sessions()
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Empty(t, r.Files())
		_, err = r.OpenFile(snapshot.SessionsName)
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.NoError(t, r.Close())
	}
	to := open(t, mem(2), "snap")
	install(t, from, to, meta, func(fileChunk) bool { return false })
	for _, s := range []*snapshot.Files{from, to} {
		r, err := s.Open(at(9))
		require.NoError(t, err)
		check(r)
	}
	var backup bytes.Buffer
	require.NoError(t, to.Export(&backup, at(9)))
	staged := stage(t, from, backup.Bytes(), 1000)
	require.NoError(t, staged.Verify())
	check(staged)

	w, err = from.Create(raft.SnapshotMeta{Last: at(10), Configuration: configuration()})
	require.NoError(t, err)
	defer w.Abort()
	require.ErrorIs(t, w.AddSessions(make([]byte, 256<<20+1)), raft.ErrTooLarge)
	_, err = w.Commit()
	require.ErrorIs(t, err, raft.ErrTooLarge)
}
