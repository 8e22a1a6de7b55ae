package node_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func remembering(o *node.Options) { o.RememberCommit = true }

// afterLostQuorum runs a test on a stopped group of three, in which n1 has acknowledged 100 writes.
func afterLostQuorum(t *testing.T, test func(*testing.T, *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, remembering)
		c.write(c.leader(), 0, 99)
		_, err := c.nodes["n1"].Apply(within(t, time.Minute), number(99))
		require.NoError(t, err)
		for _, p := range c.peers {
			c.stop(p.ID)
		}
		test(t, c)
	})
}

// staleCount returns how many commands a Stale query sees.
func (c *cluster) staleCount(n *node.Node) int {
	c.t.Helper()
	m := c.machine[n.Status().ID]
	count, err := node.Query(within(c.t, time.Minute), n, func() (int, error) { return len(m.all()), nil }, node.Mode(node.Stale))
	require.NoError(c.t, err)
	return count
}

func TestRememberCommitServesOnlyStaleReadsWithoutAQuorum(t *testing.T) {
	afterLostQuorum(t, func(t *testing.T, c *cluster) {
		for range 2 {
			n := c.start("n1")
			require.Equal(t, 100, c.staleCount(n))
			_, err := n.Read(within(t, time.Second))
			require.ErrorIs(t, err, raft.ErrNoLeader)
			_, err = n.Read(within(t, time.Second), node.MaxStale(time.Hour))
			require.ErrorIs(t, err, raft.ErrNoLeader)
			c.stop("n1")
		}
		c.change = nil
		n := c.start("n1")
		time.Sleep(time.Second)
		require.Zero(t, c.staleCount(n), "the file counts only with the option")
	})
}

func TestRememberCommitReplacesADamagedFile(t *testing.T) {
	afterLostQuorum(t, func(t *testing.T, c *cluster) {
		var log logBuffer
		c.log = slog.New(slog.NewTextHandler(&log, nil))
		require.NoError(t, os.Truncate(filepath.Join(c.dirs["n1"], "commit-index"), 30))
		n := c.start("n1")
		require.Zero(t, c.staleCount(n))

		c.start("n2")
		_, err := n.Read(within(t, time.Minute))
		require.NoError(t, err)
		c.stop("n1")
		c.stop("n2")
		require.Equal(t, 100, c.staleCount(c.start("n1")))
		require.Equal(t, 1, log.count("commit index can't be read"))
	})
}

func TestRememberCommitSurvivesARecovery(t *testing.T) {
	afterLostQuorum(t, func(t *testing.T, c *cluster) {
		_, err := node.Recover(c.dirs["n1"], c.peers[:2])
		require.NoError(t, err)
		require.Equal(t, 100, c.staleCount(c.start("n1")))
		c.start("n2")
		c.write(c.leader(), 100, 101)
	})
}

// A recovery from a shorter log must not overwrite the writes of a survivor that has restarted since.
func TestRememberCommitKeepsWritesThatARecoveryHasDropped(t *testing.T) {
	afterLostQuorum(t, func(t *testing.T, c *cluster) {
		c.start("n2")
		_, err := c.start("n1").Apply(within(t, time.Minute), number(100))
		require.NoError(t, err)
		c.stop("n1")
		c.stop("n2")
		_, err = node.Recover(c.dirs["n3"], c.peers[2:])
		require.NoError(t, err)
		c.start("n3")
		_, err = c.leader().ChangePeers(within(t, time.Minute), node.AddLearner(c.peers[0]))
		require.NoError(t, err)

		n := c.start("n1")
		_, err = n.Read(within(t, 20*electionTimeout))
		require.Error(t, err)
		require.Equal(t, 101, c.staleCount(n))
	})
}

// sluggishJournal takes 10ms for each command.
type sluggishJournal struct{ *journal }

func (j sluggishJournal) Apply(e raft.Entry) any {
	time.Sleep(10 * time.Millisecond)
	return j.journal.Apply(e)
}

func TestRememberCommitMakesStaleReadsWaitForTheReplay(t *testing.T) {
	afterLostQuorum(t, func(t *testing.T, c *cluster) {
		c.change = func(o *node.Options) { o.RememberCommit, o.StateMachine = true, sluggishJournal{&journal{}} }
		_, err := c.start("n1").Read(within(t, 300*time.Millisecond), node.Mode(node.Stale))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "has restarted")
		c.stop("n1")
		require.Equal(t, 100, c.staleCount(c.start("n1")))
	})
}

func TestRememberCommitServesStaleReadsWhileTheDatabaseIsFull(t *testing.T) {
	afterLostQuorum(t, func(t *testing.T, c *cluster) {
		db := &smallDatabase{database: database{&journal{}}}
		db.full.Store(true)
		c.change = func(o *node.Options) { o.RememberCommit, o.StateMachine = true, db }
		n := c.start("n1")
		require.Zero(t, c.staleCount(n))

		db.full.Store(false)
		c.eventually(func() bool { return c.staleCount(n) == 100 })
		c.stop("n1")
		require.Equal(t, 100, c.staleCount(c.start("n1")), "a database gets no command twice")
	})
}

func TestRememberCommitNeedsADirectory(t *testing.T) {
	require.ErrorContains(t, node.Options{RememberCommit: true}.Validate(), "a directory with RememberCommit")
	require.NotContains(t, node.Options{RememberCommit: true, Witness: true}.Validate().Error(), "RememberCommit")
}
