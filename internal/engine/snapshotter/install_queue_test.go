package snapshotter

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestInstallsThatDoNotFitLetQueuedOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, from := newHost(t, 0), newHost(t, 0)
		large := from.start(stateOf(64<<10), snapshot.Policy{})
		large.timeSave(t)
		for range maxInstalls {
			files := vfs.NewMem(h.rand)
			store, err := snapshot.Open(files, "s", snapshot.Options{Group: "g", Peer: "p"})
			require.NoError(t, err)
			files.SetSpace(32 << 10)
			r := h.start(stateOf(0), snapshot.Policy{})
			pass(0)
			r.o.Store, r.source = store, large
			r.Install(raft.Peer{ID: "q"}, large.o.Store.All()[0])
			pass(0)
			require.ErrorIs(t, r.InstallFailure(0), raft.ErrDiskFull)
		}

		small := h.startInstall(from, 100)
		pass(2 * sourcePatience)
		require.True(t, small.hasSnapshot())
	})
}

// All groups of a Host with a full disk may need a snapshot, and each attempt receives chunks of 1 MiB.
func TestInstallsThatDoNotFitKeepNoChunks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const groups = 40
		h, from := newHost(t, 0), newHost(t, 0)
		large := from.start(stateOf(4<<20), snapshot.Policy{})
		large.timeSave(t)
		heap := func() int64 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.GC() // empties the pools
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc)
		}
		before := heap()

		for range groups {
			files := vfs.NewMem(h.rand)
			store, err := snapshot.Open(files, "s", snapshot.Options{Group: "g", Peer: "p"})
			require.NoError(t, err)
			files.SetSpace(32 << 10)
			r := h.start(stateOf(0), snapshot.Policy{})
			pass(0)
			r.o.Store, r.source = store, large
			r.Install(raft.Peer{ID: "q"}, large.o.Store.All()[0])
			pass(0)
			require.ErrorIs(t, r.InstallFailure(0), raft.ErrDiskFull)
		}
		pass(1500 * time.Millisecond)

		require.Less(t, heap()-before, int64(groups<<20/4))
	})
}
