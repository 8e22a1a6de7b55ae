package logmanager

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func (w *archiveWorld) moveAway(g *archivedGroup) {
	require.NoError(w, w.store.Remove(g.id, logarchive.Departure{Committed: g.last.Index}.Note()))
	g.compacted = g.last
}

// moveBack begins a new replica with the whole log or with an older snapshot. The replica gets some of the entries that its
// predecessor had. Then the move is canceled, or the replica gets a snapshot in place of the other entries.
func (w *archiveWorld) moveBack(g *archivedGroup) (isBack bool) {
	w.writeExactly(g, Write{})
	first := w.random.IntN(2) * w.random.IntN(len(g.log))
	write := Write{Group: g.id}
	if first > 0 {
		write.Reset = g.log[first-1].ID()
	}
	for _, e := range g.log[first : first+w.random.IntN(len(g.log)-first)] {
		write.Entries = append(write.Entries, e.Entry)
	}
	require.NoError(w, w.store.Write([]Write{write}))
	if w.random.IntN(3) == 0 {
		w.moveAway(g)
		return false
	}
	w.write(g, Write{Reset: g.last})
	return true
}

func TestMovedGroupStaysInTheArchiveUntilItIsDeleted(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(*archiveSeeds / 3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := newArchiveWorld(t, seed, true)
			g, isHere := w.groups[2], true
			w.groups = slices.Clip(w.groups[:2])
			for range 30 {
				switch other, n := w.groups[w.random.IntN(2)], w.random.IntN(6); {
				case n == 0:
					w.compact(other)
					w.crash()
				case n == 1:
					// After a restart, the next group must not get the number of the one that has moved.
					w.remove(other)
					w.purge()
				case n == 2:
					w.purge()
					w.crash()
				case n == 3 && isHere:
					w.moveAway(g)
					isHere = false
				case n == 3:
					isHere = w.moveBack(g)
				case isHere:
					w.compact(g)
				}
				w.settle()
				a := w.readCopy(w.files.Clone())
				h := a.FormerHistory(g.id)
				if isHere {
					h = a.History(g.id, g.compacted)
				}
				require.Len(t, h.Parts, 1)
				w.checkHistory(g, h)
			}

			w.remove(g)
			w.purge()

			require.Empty(t, w.archive.FormerReplicas())
			w.check()
		})
	}
}

func TestMovedGroupExpiresWithItsSegments(t *testing.T) {
	w := newArchiveWorld(t, 1, true)
	g := w.groups[0]
	w.moveAway(g)
	w.purge()
	require.Equal(t, raft.GroupID("a"), w.archive.FormerReplicas()[0].Group)

	w.limits.Since, w.removed = w.now.Add(1), [][]byte{g.mark}
	w.finishErasure()

	require.Empty(t, w.archive.FormerReplicas())
	require.Empty(t, w.namesWithRemovedGroups())
}
