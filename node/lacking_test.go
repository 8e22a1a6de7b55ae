package node_test

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// boltStores returns a function that gives each member a log which is compacted to the entry, not
// to the segment.
func boltStores(t *testing.T) func(*node.Options) {
	stores := map[raft.PeerID]logmanager.Store{}
	return func(o *node.Options) {
		if stores[o.ID] == nil {
			store, err := boltlog.Open(filepath.Join(t.TempDir(), "log"),
				boltlog.Options{Cluster: "test", Peer: o.ID})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, store.Close()) })
			stores[o.ID] = store
		}
		o.Store = stores[o.ID]
	}
}

// TestDamagedSnapshotCostsAnInstall: a follower's only snapshot is damaged, and its log begins
// after it. The follower starts, counts for the quorum, and installs a snapshot of the leader,
// which first has to take one.
func TestDamagedSnapshotCostsAnInstall(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stores := boltStores(t)
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			stores(o)
		})
		c.write(c.leader(), 0, 50)
		c.converge()
		f := c.follower()
		id := f.Status().ID
		// Compaction removes durable entries only.
		c.eventually(func() bool { s := f.Status(); return s.Durable == s.Last })
		meta := c.snapshot(f)
		require.Equal(t, meta.Last.Index+1, f.Status().First)
		c.write(c.leader(), 50, 60)
		c.converge()
		require.Zero(t, c.leader().Status().Snapshot.Last, "no other member has a snapshot")
		c.stop(id)
		c.damage(id, meta.Last)

		f = c.start(id)
		c.write(c.leader(), 60, 70)
		c.eventually(func() bool { return f.Status().Snapshot.Last.Index > meta.Last.Index })
		require.Len(t, c.converge(), 70)
		require.Equal(t, int64(1), c.machine[id].restores.Load())
		to, err := c.leader().TransferLeadership(within(t, 10*time.Second), id)
		require.NoError(t, err)
		require.Equal(t, id, to, "it may lead again")
	})
}

// refusing is a store of snapshots that can't open files at the moment.
type refusing struct {
	snapshot.Store
	cause error
}

func (r *refusing) Verify(last raft.LogID) error {
	return fmt.Errorf("snapshot: open %v: %w", last, r.cause)
}

// TestTemporaryErrorAtStart: a temporary error is not reported as damage. The snapshot is not
// skipped, and the next start works.
func TestTemporaryErrorAtStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, snapshotsOnRequest)
		c.write(c.leader(), 0, 50)
		c.snapshot(c.leader())
		c.stop("n1")
		files, err := snapshot.OpenDir(filepath.Join(c.dirs["n1"], "snapshot"),
			snapshot.Options{Cluster: "test", Group: "default", Peer: "n1"})
		require.NoError(t, err)
		for _, cause := range []error{syscall.EMFILE, syscall.EIO} {
			o := c.options("n1")
			o.Snapshots = &refusing{files, cause}
			_, err = node.Start(o)
			require.ErrorIs(t, err, cause)
			require.NotErrorIs(t, err, raft.ErrCorrupt)
			require.NotContains(t, err.Error(), "remove this member")
		}
		require.NoError(t, files.Close())
		c.start("n1")
		require.Len(t, c.converge(), 50)
	})
}
