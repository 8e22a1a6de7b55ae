package placement_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	rig "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A replica counts as full while more than CatchUpBytes of its log wait for the state machine, as after a long restore. It has room
// again once it has applied half of those entries, which may take longer than the patience of a move.
func TestMoveKeepsATargetThatWorksOffItsBacklog(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		written := make(chan struct{})
		f.BeforeReplica = func(id raft.PeerID, o *node.Options, s *rig.State) error {
			o.Snapshot = node.SnapshotPolicy{CatchUpBytes: 1 << 20}
			o.MaxCommandBytes, o.MaxPendingBytes = 1<<20, 1<<20
			if id == "d" {
				s.Before = func() { <-written; time.Sleep(time.Second) }
			}
			return nil
		}
		f.boot("a", "b", "c", "d", "e")
		f.found(1, "a", "b", "c")
		plan := f.must(f.Drain(t.Context(), "c"))
		ended := make(chan error, 1)
		go func() { ended <- f.Run(t.Context(), plan, nil) }()
		time.Sleep(time.Second)
		for range 200 {
			require.NoError(t, f.Apply("g0", strings.Repeat("x", 8<<10)))
		}
		settle()
		close(written)

		time.Sleep(20 * time.Second)
		require.True(t, f.Member("d", "g0").Status().DiskFull)
		require.NoError(t, <-ended)
		require.Equal(t, "abd", f.holders("g0"))
	})
}

func TestMoveKeepsATargetThatRestartsDuringASlowCopy(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.BeforeReplica = func(id raft.PeerID, o *node.Options, _ *rig.State) error {
			if id == "d" {
				o.Snapshot.BytesPerSecond = 40 << 10
			}
			return nil
		}
		f.loseVoter()
		f.boot("d", "e")
		plan := f.must(f.Drain(t.Context(), "c"))
		ended := make(chan error, 1)
		go func() { ended <- f.Run(t.Context(), plan, nil) }()
		time.Sleep(10 * time.Second)
		require.Empty(t, ended)
		for range 2 {
			f.Kill("d")
			settle()
			f.Boot("d")
			time.Sleep(10 * time.Second)
		}
		require.NoError(t, <-ended)
		require.Equal(t, "abd", f.holders("g0"))
	})
}
