package snapshotter

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// brokenStore is a store that can't install anything.
type brokenStore struct {
	snapshot.Store
	err   error
	begun int
}

func (f *brokenStore) Install(raft.SnapshotMeta) (snapshot.Installation, error) {
	f.begun++
	return nil, f.err
}

// On a full disk the store deletes what was installed so far. It would be transferred again and
// again without a longer pause.
func TestInstallPausesLongerOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, start := map[error]int{}, time.Now()
		for _, err := range []error{raft.ErrCorrupt, raft.ErrDiskFull} {
			store := &brokenStore{err: fmt.Errorf("test: %w", err)}
			s := New(context.Background(), Options{Store: store, Logger: slog.New(slog.DiscardHandler),
				Recover: func(string) {}, Now: func() time.Duration { return time.Since(start) }}, raft.SnapshotMeta{})
			ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
			s.install(ctx, source{peer: raft.Peer{ID: "n2"}})
			cancel()
			begun[err] = store.begun
		}
		require.Greater(t, begun[raft.ErrCorrupt], 1)
		require.Equal(t, 1, begun[raft.ErrDiskFull])
	})
}

func TestInstallWarnsOfItsOwnDiskAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		op  vfs.Op
		err error
	}{
		"a full disk":   {vfs.OpWrite, vfs.ErrNoSpace},
		"a failed sync": {vfs.OpSyncData, syscall.EIO},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			h, logged := newHost(t, 0), &strings.Builder{}
			files := vfs.NewMem(h.rand)
			store, err := snapshot.Open(files, "s", snapshot.Options{Group: "g", Peer: "p"})
			require.NoError(t, err)
			r := h.start(stateOf(0), snapshot.Policy{})
			r.source = h.start(stateOf(1<<20), snapshot.Policy{})
			r.source.timeSave(t)
			synctest.Wait()
			r.o.Store, r.log = store, slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
			meta := r.source.o.Store.All()[0]

			replaced := meta
			replaced.Last.Index++
			r.Install(raft.Peer{ID: "q"}, replaced)
			pass(time.Second)
			require.Empty(t, logged.String(), "a source may replace its snapshot")

			files.Fail(c.op, 3, c.err)
			r.Install(raft.Peer{ID: "q"}, meta)
			synctest.Wait()
			require.Contains(t, logged.String(), c.err.Error())
			pass(time.Minute)
			require.True(t, r.hasSnapshot())
			require.Equal(t, 1, strings.Count(logged.String(), "installing a snapshot failed"))
		})
	}
}
