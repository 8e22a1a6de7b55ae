package compat

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Release 9 knows no gaps, so it must not start while one may follow the newest snapshot. Release 10 must start.
func TestLongRollbackDuringASkip(t *testing.T) {
	long(t)
	dir := t.TempDir()
	save := func(last raft.Index, skipTo raft.LogID) {
		store, err := snapshot.OpenDir(dir, snapshot.Options{Group: "g", Peer: "n1"})
		require.NoError(t, err)
		conf := raft.Configuration{Index: last, Voters: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, SkipTo: skipTo}
		w, err := store.Create(raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: last}, Configuration: conf})
		require.NoError(t, err)
		_, err = w.Commit()
		require.NoError(t, err)
		require.NoError(t, store.Close())
	}
	openIn := func(r release) string { return output(t, dir, r.source(t).buildTestdata(t, ".", "snapshots"), dir) }

	save(10, raft.LogID{Term: 1, Index: 1000})
	require.Contains(t, openIn(withDisk), "has stopped during a restore")
	require.Equal(t, "10", openIn(withArchive))

	save(1001, raft.LogID{})
	require.Equal(t, "1001", openIn(withDisk))
	require.Equal(t, "1001", openIn(withArchive))
}
