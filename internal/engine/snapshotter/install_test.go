package snapshotter

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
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
	bubble.Test(t, func(t *testing.T) {
		begun, start := map[error]int{}, time.Now()
		for _, err := range []error{raft.ErrCorrupt, raft.ErrDiskFull} {
			store := &brokenStore{err: fmt.Errorf("test: %w", err)}
			s := New(context.Background(), Options{Store: store, Logger: slog.New(slog.DiscardHandler),
				Now: func() time.Duration { return time.Since(start) }}, raft.SnapshotMeta{})
			ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
			s.install(ctx, source{peer: raft.Peer{ID: "n2"}})
			cancel()
			begun[err] = store.begun
		}
		require.Greater(t, begun[raft.ErrCorrupt], 1)
		require.Equal(t, 1, begun[raft.ErrDiskFull])
	})
}
