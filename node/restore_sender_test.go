package node_test

import (
	"context"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// stagedCopies returns the files in which a member stores backups that are being restored.
func (g *crampedGroup) stagedCopies(n *node.Node) (files []string) {
	synctest.Wait()
	names, err := g.disks[n.Status().ID].List("snapshot")
	require.NoError(g.t, err)
	for _, name := range names {
		if strings.Contains(name, "staged") {
			files = append(files, path.Join("snapshot", name, "state"))
		}
	}
	return files
}

// sendHalfway starts a restore through a follower, and returns when that member has applied a part of the backup.
func (g *crampedGroup) sendHalfway(ctx context.Context) (sender *node.Node, wait func() error) {
	sender = g.follower()
	from := sender.Status().Applied
	wait = restoring(ctx, sender, g.saved)
	g.midway(sender, from)
	return sender, wait
}

func TestSenderOfABackupStoresItOnce(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, slowRestore, func(t *testing.T, g *crampedGroup) {
		sender, wait := g.sendHalfway(within(t, time.Minute))
		require.Len(t, g.stagedCopies(sender), 1)

		require.NoError(t, wait())
		require.Len(t, g.converge(), 2)
		require.Empty(t, g.stagedCopies(sender))
	})
}

func TestCanceledRestoreLeavesNoCopyOnItsSender(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, slowRestore, func(t *testing.T, g *crampedGroup) {
		ctx, cancel := context.WithCancel(t.Context())
		sender, wait := g.sendHalfway(ctx)
		cancel()
		require.ErrorIs(t, wait(), context.Canceled)

		g.eventually(func() bool { return len(g.stagedCopies(sender)) == 0 })
		require.Len(t, g.converge(), 4)
	})
}

func TestBackupThatIsDamagedBeforeItIsSentChangesNoMember(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, slowRestore, func(t *testing.T, g *crampedGroup) {
		sender, wait := g.sendHalfway(within(t, time.Minute))
		require.NoError(t, g.disks[sender.Status().ID].FlipBit(g.stagedCopies(sender)[0], int64(len(g.saved)-100), 0))

		require.ErrorIs(t, wait(), raft.ErrCorrupt)
		require.Len(t, g.converge(), 4)
		require.NoError(t, sender.Err())
	})
}

// The other members restore the backup, so the sender must not go on with its old state.
func TestBackupThatIsDamagedAfterItWasSentStopsOnlyItsSender(t *testing.T) {
	slow.Test(t)
	inCrampedGroup(t, slowRestore, func(t *testing.T, g *crampedGroup) {
		sender, wait := g.sendHalfway(within(t, time.Minute))
		id := sender.Status().ID
		require.NoError(t, g.disks[id].FlipBit(g.stagedCopies(sender)[0], 10_000, 0))

		require.Equal(t, raft.Unknown, raft.OutcomeOf(wait()))
		g.eventually(func() bool { return sender.Err() != nil })
		require.ErrorIs(t, sender.Err(), raft.ErrCorrupt)

		g.stop(id)
		g.start(id)
		require.Len(t, g.converge(), 2, "the sender stages the backup from its log")
	})
}
