package snapshotter

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestWitnessInstallsAfterItsOwnSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, err := snapshot.Open(vfs.NewMem(rand.New(rand.NewPCG(1, 1))), "s", snapshot.Options{Group: "g", Peer: "p"})
		require.NoError(t, err)
		store := WitnessStore(files)
		mark := func(i raft.Index) raft.SnapshotMeta {
			members := raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: "p", Addr: "a:1"}}}
			return raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: i}, State: i, Mark: true, Configuration: members}
		}
		for _, at := range []raft.Index{10, 20} {
			own, err := store.Create(mark(at))
			require.NoError(t, err)
			in, err := store.Install(mark(at + 1))
			require.NoError(t, err)
			installed := make(chan error, 1)
			go func() { _, err := in.Commit(); installed <- err }()
			synctest.Wait()

			if at == 10 {
				_, err = own.Commit()
				require.NoError(t, err)
			}
			own.Abort()

			require.NoError(t, <-installed)
			newest, _ := store.Newest()
			require.Equal(t, at+1, newest.Last.Index)
			_, err = in.Commit()
			require.NoError(t, err, "the snapshot exists, and the writer is free again for the next round")
		}
	})
}
