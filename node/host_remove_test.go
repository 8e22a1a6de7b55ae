package node

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

func TestHostRemovesAGroupWholeOrNotAtAll(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.add(r.found("g", "other")...)
		_, err := b.node("g").Snapshot(t.Context())
		require.NoError(t, err)
		b.halt()
		before, seen, outcomes := b.disk, map[uint64]bool{}, map[bool]int{}
		for steps, removed := 0, false; !removed; steps++ {
			b.disk = before.Clone()
			b.open()
			time.Sleep(5 * time.Second)
			b.disk.StopAfter(steps)
			removed = b.Remove(t.Context(), "g") == nil
			if removed {
				clear(seen)
			}
			b.halt()
			b.disk.PowerLosses(4, seen, func(after *vfs.Mem, _ string) {
				b.disk = after
				b.reopen()
				defer b.halt()
				n, whole := b.Group("g")
				outcomes[whole]++
				b.expect(1, "other")
				if whole {
					require.False(t, removed)
					require.NotZero(t, n.Status().Snapshot.Last)
					b.expect(1, "g")
					return
				}
				folders, err := after.List("data/groups")
				require.NoError(t, err)
				require.Empty(t, folders)
				r.found("g")
			})
		}
		require.Len(t, outcomes, 2)
	})
}

func TestHostsBootstrapADeletedGroupAgainOnlyOnRequest(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.boxes[0].add(r.found("g")...)
		for _, b := range r.boxes {
			n := b.node("g")
			require.NoError(t, b.Remove(t.Context(), "g"))
			require.NoError(t, b.Remove(t.Context(), "g"))
			require.Empty(t, slices.Collect(b.Stored()))
			_, err := n.Apply(t.Context(), nil)
			require.ErrorIs(t, err, raft.ErrStopped)
		}
		for _, b := range r.boxes {
			b.start("g", BootstrapDefault)
		}
		time.Sleep(10 * time.Second)
		for _, b := range r.boxes {
			require.Zero(t, b.node("g").Status().Last)
			require.NoError(t, b.Remove(t.Context(), "g"))
		}
		r.boxes[0].add(r.found("g")...)
		r.boxes[1].expect(1, "g")
	})
}

func TestHostDoesNotBootstrapAGroupThatHasMovedAway(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		b, stays, groups := r.boxes[2], r.boxes[0], r.found("running", "unstarted")
		stays.add(groups...)
		change := func(c Change) {
			for n := range stays.Groups() {
				_, err := n.ChangePeers(r.within(time.Minute), c)
				require.NoError(t, err)
			}
			time.Sleep(5 * time.Second)
		}
		time.Sleep(time.Second)
		change(Remove(b.ID()))
		for _, g := range groups {
			require.NoError(t, b.Remove(t.Context(), g))
			b.losePower()
			b.open()
		}
		for _, g := range groups {
			_, err := b.Start(r.member(g, BootstrapIfEmpty))
			require.ErrorIs(t, err, raft.ErrRemoved)
			b.start(g, BootstrapDefault)
		}
		change(Add(r.peers[2]))
		b.expect(1, groups...)
	})
}
