package snapshotter

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

var dueAtOnce = snapshot.Policy{Entries: 1}

func lacksSnapshot(r *replica) bool { return !r.hasSnapshot() }

func TestConcurrentSnapshotsAreLimitedAndCallersGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = machinePatience / 2
		h, saving := newHost(t, 0), &gauge{}
		var all []*replica
		for range 30 {
			all = append(all, h.start(func(ctx context.Context, _ fsm.SnapshotWriter) error {
				saving.add(1)
				defer saving.add(-1)
				return sleep(ctx, each)
			}, dueAtOnce))
			synctest.Wait()
		}
		require.True(t, all[29].SavingState(), "a leader must not take waiting for a failure")
		require.Equal(t, each, all[29].timeSave(t))
		pass(10 * each)
		require.False(t, slices.ContainsFunc(all, lacksSnapshot))
		require.Equal(t, maxSaves, saving.most)
	})
}

func TestSaveThatMakesProgressKeepsItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, saving := newHost(t, 0), &gauge{}
		for range maxSaves {
			h.start(func(ctx context.Context, w fsm.SnapshotWriter) error {
				saving.add(1)
				defer saving.add(-1)
				<-time.After(machinePatience * 3 / 4)
				defer func() { <-time.After(machinePatience * 3 / 4) }()
				return stateOf(1<<20)(ctx, w)
			}, dueAtOnce)
		}
		pass(time.Minute)
		require.Equal(t, maxSaves-1, saving.most)
	})
}

func TestStuckSaversHoldUpNoOtherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, 0)
		var stuck []*replica
		for range 2 * maxSaves {
			r := h.start(func(ctx context.Context, _ fsm.SnapshotWriter) error {
				return sleep(ctx, time.Hour)
			}, dueAtOnce)
			r.Save()
			stuck = append(stuck, r)
		}
		synctest.Wait()
		sound := h.start(stateOf(10), dueAtOnce)
		pass(2 * machinePatience)
		require.True(t, sound.hasSnapshot())
		pass(time.Hour)
		require.False(t, slices.ContainsFunc(stuck, lacksSnapshot), "they continue")
	})
}

func TestSilentSourcesHoldUpNoOtherInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, other := newHost(t, 0), newHost(t, 0)
		meta := h.startInstall(other, 10).source.o.Store.All()[0]
		pass(time.Second)
		for range maxInstalls {
			h.start(stateOf(0), snapshot.Policy{}).Install(raft.Peer{ID: "silent"}, meta)
		}
		synctest.Wait()
		r := h.startInstall(other, 10)
		pass(sourcePatience - time.Second)
		require.False(t, r.hasSnapshot())
		require.Positive(t, r.progress.Load(), "the leader must not give up")
		pass(2 * time.Second)
		require.True(t, r.hasSnapshot())
	})
}

func TestGroupsShareTheBandwidth(t *testing.T) {
	for _, limit := range []struct{ send, receive int64 }{{1 << 20, -1}, {-1, 1 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			from, to := newHost(t, limit.send), newHost(t, limit.receive)
			var all []*replica
			for range 8 {
				all = append(all, to.startInstall(from, 512<<10))
			}
			pass(2900 * time.Millisecond) // the first MiB is free
			require.True(t, slices.ContainsFunc(all, lacksSnapshot), "%+v", limit)
			pass(200 * time.Millisecond)
			require.False(t, slices.ContainsFunc(all, lacksSnapshot), "%+v", limit)
		})
	}
}

func TestGroupsThatStartTogetherSaveAndVerifyApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, 0)
		var all []*replica
		for range 60 {
			all = append(all, h.start(stateOf(10), snapshot.Policy{}))
		}
		pass(10 * time.Minute)
		require.InDelta(t, 30, len(slices.DeleteFunc(slices.Clone(all), lacksSnapshot)), 10)
		pass(3 * time.Minute)
		require.False(t, slices.ContainsFunc(all, lacksSnapshot))

		pass(defaultVerifyEvery)
		minutes := map[time.Time]bool{}
		for _, r := range all {
			require.True(t, r.verifier.at.After(time.Now()), "it has run, and will run again")
			minutes[r.verifier.at.Truncate(time.Minute)] = true
		}
		require.Greater(t, len(minutes), 50)
	})
}
