package snapshotter

import (
	"io"
	"log/slog"
	"math/rand/v2"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// If the newest snapshot is damaged while the member runs, in its stream or in a file, another one
// is due, whoever finds it.
func TestDamagedSnapshotIsFoundWhileTheMemberRuns(t *testing.T) {
	for _, test := range []struct{ by, bad string }{
		{"verifier", ""}, {"verifier", "state"}, {"verifier", "file-00000001"}, {"backup", "state"},
	} {
		files := vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
		store, err := snapshot.Open(files, "s", snapshot.Options{Group: "g", Peer: "p"})
		require.NoError(t, err)
		s := New(t.Context(), Options{Store: store, Logger: slog.New(slog.DiscardHandler),
			Now: func() time.Duration { return 0 }, Applied: func() raft.Index { return 7 },
			Policy: snapshot.Policy{Entries: -1, Bytes: -1}.WithDefaults()}, raft.SnapshotMeta{})
		require.NoError(t, s.verify(), "there is none")

		table, err := files.Create("table")
		require.NoError(t, err)
		_, err = table.WriteAt(make([]byte, 5000), 0)
		require.NoError(t, err)
		last := raft.LogID{Term: 1, Index: 7}
		w, err := store.Create(raft.SnapshotMeta{Last: last, Configuration: raft.Configuration{
			Index: 1, Voters: []raft.Peer{{ID: "p", Addr: "a:1"}}}})
		require.NoError(t, err)
		_, err = w.Write(make([]byte, 1<<20+5))
		require.NoError(t, err)
		require.NoError(t, w.AddFile("table", "table"))
		meta, err := w.Commit()
		require.NoError(t, err)
		s.Applied(last.Index, 0)
		s.saver.covered(meta, 0)
		require.NoError(t, s.verify())
		require.False(t, s.saver.schedule.Due(0), "it is sound")
		if test.bad == "" {
			continue
		}
		list, err := files.List("s")
		require.NoError(t, err)
		require.NoError(t, files.FlipBit(path.Join("s", list[len(list)-1], test.bad), 4000, 3))
		if test.by == "verifier" {
			require.NoError(t, s.verify())
		} else {
			s.saver.attempt = &attempt{meta: meta, done: make(chan struct{})}
			close(s.saver.attempt.done)
			_, err := s.Backup(t.Context(), io.Discard)
			require.ErrorIs(t, err, raft.ErrCorrupt)
		}
		require.True(t, s.saver.schedule.Due(0), "%+v", test)
	}
}
