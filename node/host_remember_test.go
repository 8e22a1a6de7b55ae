package node

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

func (b *box) startRemembering(groups ...raft.GroupID) {
	for _, g := range groups {
		o := b.rack.member(g, BootstrapIfEmpty)
		o.RememberCommit = true
		_, err := b.Start(o)
		require.NoError(b.rack.t, err)
	}
}

// foundRemembering founds groups with one command each, and waits until their commit indexes are saved.
func (r *rack) foundRemembering(groups ...raft.GroupID) *box {
	for _, b := range r.boxes {
		b.startRemembering(groups...)
	}
	r.boxes[0].expect(0, groups...)
	r.boxes[0].add(groups...)
	time.Sleep(10 * time.Second)
	return r.boxes[0]
}

// expectAfterBlackout cuts the power of all Hosts, starts only b, and checks what Stale reads see.
func (b *box) expectAfterBlackout(commands int, groups ...raft.GroupID) {
	for _, other := range b.rack.boxes {
		other.losePower()
	}
	b.open()
	b.startRemembering(groups...)
	for _, g := range groups {
		_, err := b.node(g).Read(b.rack.within(time.Minute), Mode(Stale))
		require.NoError(b.rack.t, err)
		require.EqualValues(b.rack.t, commands, b.node(g).opts.StateMachine.(*abacus).count.Load(), g)
	}
}

func TestRememberCommitSavesAllGroupsTogether(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		groups := numberedGroups(8)
		b := r.foundRemembering(groups...)
		before := b.disk.Count(vfs.OpRename)
		b.add(groups...)
		b.add(groups...)
		time.Sleep(20 * time.Second)
		require.Equal(t, before+1, b.disk.Count(vfs.OpRename))
		b.expectAfterBlackout(3, groups...)
	})
}

func TestRememberCommitSavesWhenOneGroupStops(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		b := r.foundRemembering("a")
		b.add("a")
		require.NoError(t, b.node("a").Stop(r.within(time.Minute)))
		b.expectAfterBlackout(2, "a")
	})
}

func TestRememberCommitRetriesAFailedSave(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		b := r.foundRemembering("a")
		b.disk.Fail(vfs.OpRename, 1, errors.New("as planned"))
		before := b.disk.Count(vfs.OpCreate)
		b.add("a")
		time.Sleep(5 * time.Second)
		require.Equal(t, before+2, b.disk.Count(vfs.OpCreate))
		b.expectAfterBlackout(2, "a")
	})
}

func TestRememberCommitIgnoresAnEarlierGroupOfTheSameName(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		b := r.foundRemembering("a")
		dir := datadir.Dir{Path: b.options.Dir, Files: b.disk}
		earlier, err := dir.OpenCommitHints()
		require.NoError(t, err)
		require.Len(t, earlier, 1)
		for _, each := range r.boxes {
			require.NoError(t, each.Remove(r.within(time.Minute), "a"))
		}
		time.Sleep(5 * time.Second)
		left, err := dir.OpenCommitHints()
		require.NoError(t, err)
		require.Empty(t, left)

		// A release that does not know the file would have left the hint.
		r.foundRemembering("a")
		require.NoError(t, dir.SaveCommitHints(earlier))
		b.expectAfterBlackout(0, "a")
	})
}
