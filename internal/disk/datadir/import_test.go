package datadir

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var alone = raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: "n1", Addr: "n1:7000"}}}

func inMemory() (Dir, *vfs.Mem) {
	files := vfs.NewMem(rand.New(rand.NewPCG(1, 2)))
	files.UseWindowsRules()
	return Dir{Path: "data", Member: transport.Member{Group: "g", ID: "n1"}, Files: files,
		Logger: slog.New(slog.DiscardHandler)}, files
}

// backupOf takes a snapshot at entry 9 in d, and exports it.
func backupOf(t *testing.T, d Dir, state string) []byte {
	s, err := d.OpenSnapshots()
	require.NoError(t, err)
	defer s.Close()
	w, err := s.Create(raft.SnapshotMeta{Last: raft.LogID{Term: 2, Index: 9}, Configuration: alone})
	require.NoError(t, err)
	_, err = w.Write([]byte(state))
	require.NoError(t, err)
	meta, err := w.Commit()
	require.NoError(t, err)
	var b bytes.Buffer
	require.NoError(t, s.Export(&b, meta.Last))
	return b.Bytes()
}

func TestImportIsRepeatedAfterAPowerLossAtAnyStep(t *testing.T) {
	source, _ := inMemory()
	backup := backupOf(t, source, "state")
	for step, done := 0, false; !done; step++ {
		d, files := inMemory()
		files.StopAfter(step)
		_, err := d.Import(Stores{}, alone, bytes.NewReader(backup))
		done = err == nil
		files.Crash(vfs.KeepNone)

		_, err = d.Import(Stores{}, alone, bytes.NewReader(backup))
		require.True(t, errors.Is(err, errOccupied) || (err == nil && !done), "step %d: %v", step, err)
		log, err := d.OpenLog()
		require.NoError(t, err)
		tail, err := d.tail(log)
		require.NoError(t, err, "step %d", step)
		require.EqualValues(t, 10, tail.Last().Index, "step %d", step)
	}
}

func TestImportKeepsTheSnapshotOfAMemberWithoutALog(t *testing.T) {
	source, _ := inMemory()
	d, files := inMemory()
	backupOf(t, d, "mine")
	_, err := d.Import(Stores{}, alone, bytes.NewReader(backupOf(t, source, "else")))
	require.ErrorIs(t, err, errOccupied)
	require.EqualValues(t, 9, d.covered("g"))
	left, err := files.List(d.Path)
	require.NoError(t, err)
	require.Equal(t, []string{snapshotDir}, left)
}
