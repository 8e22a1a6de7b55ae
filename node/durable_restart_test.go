package node_test

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

type watchingDatabase struct {
	database
	watch func(raft.Configuration)
}

func (w watchingDatabase) OnConfiguration(c raft.Configuration) { w.watch(c) }

func TestRestartReportsOnlyTheLastOldConfiguration(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		kept := &journal{}
		var told []raft.Index
		c := newCluster(t, 1, func(o *node.Options) {
			o.StateMachine = watchingDatabase{database{kept}, func(c raft.Configuration) { told = append(told, c.Index) }}
		})
		// Each start appends a configuration.
		var inEffect raft.Index
		for run := range 5 {
			c.write(c.leader(), run, run+1)
			if run == 2 {
				c.snapshot(c.leader())
			}
			c.stop("n1")
			if run > 0 {
				require.Equal(t, inEffect, told[0])
				require.IsIncreasing(t, told)
			}
			for _, index := range told {
				if index < kept.last {
					inEffect = index
				}
			}
			told = nil
			c.start("n1")
		}
	})
}

func TestGracefulRestartKeepsTheResultsOfSessions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		kept := &journal{}
		c := newCluster(t, 1, func(o *node.Options) { o.StateMachine = database{kept} })
		ctx := within(t, time.Minute)
		session, err := c.leader().NewSession(ctx)
		require.NoError(t, err)
		send := func() (node.Result, error) { return c.leader().Apply(ctx, number(1), node.Once(session.ID(), 1)) }
		first, err := send()
		require.NoError(t, err)
		for range 2 {
			c.stop("n1")
			c.start("n1")
		}
		again, err := send()
		require.NoError(t, err)
		require.Equal(t, first, again)
		require.Zero(t, c.leader().Status().Snapshot.Last, "a snapshot would cut off the readers of the log")

		c.stop("n1")
		file := filepath.Join(c.dirs["n1"], "session-results")
		require.NoError(t, os.Truncate(file, 10))
		c.start("n1")
		_, err = send()
		require.Error(t, err)
		require.Equal(t, raft.Committed, raft.OutcomeOf(err))
		require.Len(t, kept.all(), 1)
		c.stop("n1")
		require.NoFileExists(t, file)
	})
}

// The manual tells a database to store the ID of its group, and to compare it in OnConfiguration.
func TestDatabaseCanRefuseAnotherGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var life atomic.Uint64
		db := watchingDatabase{database{&journal{}}, func(c raft.Configuration) {
			if c.Life != 0 && !life.CompareAndSwap(0, c.Life) && life.Load() != c.Life {
				panic("the database belongs to another group")
			}
		}}
		own := newCluster(t, 1, func(o *node.Options) { o.StateMachine = db })
		own.write(own.leader(), 0, 3)
		own.stop("n1")

		other := newCluster(t, 1, nil)
		other.write(other.leader(), 0, 6)
		other.stop("n1")
		other.change = own.change
		n := other.start("n1")
		_, err := n.Read(within(t, time.Minute))
		require.ErrorIs(t, err, raft.ErrFailed)
		require.ErrorContains(t, n.Err(), "belongs to another group")
		require.Len(t, db.all(), 3)
	})
}

func TestDatabaseIsRecoveredAsTheRunbookSays(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newSmallDatabases(t, 3)
		for i := range 2 {
			c.write(c.leader(), i, i+1)
			c.converge()
			c.snapshot(c.nodes["n1"])
		}
		c.write(c.leader(), 2, 3)
		c.converge()
		for _, p := range c.peers {
			c.stop(p.ID)
		}
		_, err := node.Recover(c.dirs["n1"], c.peers[:1])
		require.NoError(t, err)
		c.start("n1")
		c.changed(c.leader(), node.Add(c.join(4)[0]))
		c.write(c.leader(), 3, 4)
		require.Len(t, c.converge(), 4)
	})
}
