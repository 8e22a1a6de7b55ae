package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// nextIndex applies a command, and returns the index that the state machines have seen.
func (c *cluster) nextIndex() raft.Index {
	c.t.Helper()
	n := c.leader()
	result, err := n.Apply(within(c.t, 10*time.Second), []byte("next"))
	require.NoError(c.t, err)
	c.converge()
	for _, m := range c.machine {
		m.mu.Lock()
		require.Equal(c.t, result.Index, m.last)
		m.mu.Unlock()
	}
	return result.Index
}

func beginningAt(first raft.Index) func(*node.Options) {
	return func(o *node.Options) { o.FirstIndex = first }
}

func TestRestoreIntoAYoungerGroupKeepsTheIndexRising(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old, _, backup := groupWithBackup(t, 1, beginningAt(5000))
		old.stopAll()
		c := newCluster(t, 3, func(o *node.Options) { // the padding does not fit in at once
			o.MaxCommandBytes, o.MaxPendingBytes = 32<<10, 32<<10
		})
		c.setLinks(lan)
		leader := c.leader()
		wait := restoring(within(t, time.Minute), c.follower(), backup)
		require.Eventually(t, func() bool { return leader.Status().Applied > 500 }, time.Minute,
			200*time.Microsecond)
		require.Less(t, leader.Status().Applied, raft.Index(4000), "too late")
		c.stop(leader.Status().ID)
		require.NoError(t, wait())
		c.start(leader.Status().ID)
		require.Len(t, c.converge(), 30)
		require.Greater(t, c.nextIndex(), raft.Index(5030))
	})
}

func TestFirstIndexSparesARestoreItsPadding(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const far = 1 << 50
		old, _, backup := groupWithBackup(t, 1, beginningAt(far))
		old.stopAll()
		c := newCluster(t, 3, beginningAt(far+100))
		require.Greater(t, c.nextIndex(), raft.Index(far+100))

		emptied := c.follower().Status().ID
		c.stop(emptied)
		require.NoError(t, os.RemoveAll(c.dirs[emptied]))
		c.start(emptied)
		require.Len(t, c.converge(), 1)

		require.NoError(t, c.leader().Restore(within(t, time.Minute), bytes.NewReader(backup)))
		require.Len(t, c.converge(), 30)
		require.Less(t, c.nextIndex(), raft.Index(far+200))
	})
}

func TestFirstIndexAfterACrashBetweenSnapshotAndLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, beginningAt(1000))
		loseLog := func() {
			c.stop("n1")
			require.NoError(t, os.RemoveAll(filepath.Join(c.dirs["n1"], "log")))
		}
		loseLog()
		c.start("n1")
		require.Greater(t, c.nextIndex(), raft.Index(1000))

		c.snapshot(c.leader())
		loseLog()
		_, err := node.Start(c.options("n1"))
		require.ErrorIs(t, err, raft.ErrLostLog, "a later snapshot shows that there was a log")
	})
}

// TestFencingTokenOutlastsTheLossOfTheGroup follows docs/library/EMBEDDING.md. The old group hands
// out tokens after its last backup, so neither terms nor indexes will do.
func TestFencingTokenOutlastsTheLossOfTheGroup(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var applied raft.Entry
		record := func(o *node.Options) {
			o.StateMachine = &journal{before: func(e raft.Entry) { applied = e }}
		}
		old, _, backup := groupWithBackup(t, 1, record)
		for range 3 {
			old.stop("n1")
			old.start("n1")
			old.nextIndex()
		}
		last := applied
		old.stopAll()

		c := newCluster(t, 1, record)
		require.NoError(t, c.leader().Restore(within(t, time.Minute), bytes.NewReader(backup)))
		c.nextIndex()
		require.Less(t, applied.Term, last.Term)
		require.Less(t, applied.Index, last.Index)
		require.Greater(t, applied.Time.UnixMicro(), last.Time.UnixMicro())
	})
}
