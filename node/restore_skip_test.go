package node_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// farIndex is an index that no restore can reach entry by entry.
const farIndex raft.Index = 1_000_000_000_000

func farBackup(t *testing.T) []byte {
	old, _, backup := groupWithBackup(t, 1, beginningAt(farIndex))
	old.stopAll()
	return backup
}

func TestRestoreSkipsToTheIndexOfTheBackup(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backup := farBackup(t)
		for _, size := range []int{1, 3} {
			c := newCluster(t, size, nil)
			c.setLinks(lan)
			c.write(c.leader(), 0, 3)
			on, down := c.leader(), raft.PeerID("")
			if size > 1 {
				down = c.follower().Status().ID
				c.stop(down)
				on = c.follower()
			}

			require.NoError(t, on.Restore(within(t, time.Minute), bytes.NewReader(backup)))

			if down != "" {
				c.start(down)
			}
			require.Len(t, c.converge(), 30)
			require.Greater(t, c.nextIndex(), farIndex+30)
			conf := c.leader().Status().Configuration
			require.Len(t, conf.Voters, size)
			require.False(t, conf.Joint())

			c.stopAll()
			for _, p := range conf.Voters {
				c.start(p.ID)
			}
			c.nextIndex()
			require.Len(t, c.converge(), 32)
			c.stopAll()
		}
	})
}

func TestRestoreSkipsBesideAWitness(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		backup := farBackup(t)
		require.NoError(t, g.nodes["n2"].Restore(g.soon(), bytes.NewReader(backup)))
		g.awaitSpare()

		g.crash("n1")
		g.eventually(func() bool { return g.nodes["n2"].Status().Role == node.Leader })
		g.write("n2", "later")
		require.Greater(t, g.nodes["n2"].Status().Applied, farIndex)
	})
}

func TestRestoreSaysWhyTheLogDoesNotSkip(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		backup := farBackup(t)
		g.crash("n2")
		time.Sleep(10 * time.Second)
		g.setLinks(lan)

		err := g.nodes["n1"].Restore(within(t, electionTimeout+10*time.Millisecond), bytes.NewReader(backup))

		require.ErrorContains(t, err, "witness needs exactly two full voters")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		g.write("n1", "later")
	})
}

// With a full voter down, the log can't skip, and the witness would have to keep an entry for each index.
func TestPaddingDoesNotFillAWitness(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		backup := farBackup(t)
		g.crash("n2")
		g.eventually(func() bool { return g.nodes["n1"].Health().Spare == 0 })

		err := g.nodes["n1"].Restore(within(t, time.Minute), bytes.NewReader(backup))

		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.ErrorContains(t, err, "the log can't skip to the backup's index")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		g.write("n1", "later")

		g.start("n2")
		g.awaitSpare()
		require.NoError(t, g.nodes["n1"].Restore(within(t, time.Minute), bytes.NewReader(backup)))
	})
}

func TestSkipIsRepeatedAfterItsSnapshotHasFailed(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backup := farBackup(t)
		var failing atomic.Pointer[journal]
		c := newCluster(t, 3, func(o *node.Options) {
			j := &journal{}
			j.saving = func(context.Context, fsm.SnapshotWriter) error {
				if failing.CompareAndSwap(j, nil) {
					return io.ErrShortWrite
				}
				return nil
			}
			o.StateMachine = j
			o.MaxCommandBytes, o.MaxPendingBytes = 1<<10, 1<<10 // so that little is padded before the next attempt
		})
		c.setLinks(transport.Link{DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
		leader := c.leader().Status()
		failing.Store(c.machine[leader.ID])

		require.NoError(t, c.follower().Restore(within(t, time.Minute), bytes.NewReader(backup)))

		require.Nil(t, failing.Load())
		require.Len(t, c.converge(), 30)
		require.Greater(t, c.nextIndex(), farIndex)
		require.Equal(t, leader.Term, c.leader().Status().Term)
	})
}

// A gap that the followers can't append would block all commits.
func TestWritesGoOnIfFollowersCantSaveForASkip(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, down := range [][]raft.PeerID{nil, {"n3"}} {
		synctest.Test(t, func(t *testing.T) {
			backup := farBackup(t)
			var broken atomic.Bool
			c := newCluster(t, 3, func(o *node.Options) {
				id := o.ID
				o.StateMachine = &journal{saving: func(context.Context, fsm.SnapshotWriter) error {
					if id != "n1" && broken.Load() {
						return io.ErrShortWrite
					}
					return nil
				}}
				o.MaxCommandBytes, o.MaxPendingBytes = 1<<10, 1<<10 // so that little is padded
			})
			c.setLinks(transport.Link{DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
			_, err := c.leader().TransferLeadership(within(t, time.Minute), "n1")
			require.NoError(t, err)
			c.write(c.leader(), 0, 3)
			for _, id := range down {
				c.stop(id)
			}
			broken.Store(true)

			err = c.nodes["n1"].Restore(within(t, 3*electionTimeout), bytes.NewReader(backup))

			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotZero(t, c.nodes["n1"].Status().Configuration.SkipTo)
			c.eventually(func() bool {
				_, err := c.nodes["n1"].Apply(within(t, electionTimeout), []byte("later"))
				return err == nil
			})
			require.Less(t, c.nodes["n1"].Status().Last, farIndex)
		})
	}
}

// The leader waits for followers whose snapshots take much longer than its own.
func TestSkipWaitsForSlowFollowers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backup := farBackup(t)
		var quick atomic.Pointer[journal]
		c := newCluster(t, 3, func(o *node.Options) {
			j := &journal{}
			j.saving = func(context.Context, fsm.SnapshotWriter) error {
				if quick.Load() != j {
					time.Sleep(10 * electionTimeout)
				}
				return nil
			}
			o.StateMachine = j
		})
		c.setLinks(lan)
		leader := c.leader().Status()
		quick.Store(c.machine[leader.ID])

		require.NoError(t, c.leader().Restore(within(t, time.Minute), bytes.NewReader(backup)))

		require.Equal(t, leader.Term, c.leader().Status().Term)
		require.Len(t, c.converge(), 30)
	})
}

// The state machines keep their state themselves, and one of them misses all restores.
func TestDatabasesSkipTwice(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old, _, farther := groupWithBackup(t, 1, beginningAt(2*farIndex))
		old.stopAll()
		far := farBackup(t)
		c, _ := newDatabases(t, 3)
		c.write(c.leader(), 0, 50)
		c.converge()
		down := c.follower().Status().ID
		c.stop(down)

		for _, backup := range [][]byte{far, farther, far} {
			require.NoError(t, c.follower().Restore(within(t, time.Minute), bytes.NewReader(backup)))
		}

		voters := c.leader().Status().Configuration.Voters
		c.stopAll()
		for _, p := range voters {
			c.start(p.ID)
		}
		require.Greater(t, c.nextIndex(), 2*farIndex)
		require.Len(t, c.converge(), 31)
	})
}

// The leader is lost at each moment of a restore. The others elect a leader and finish it, and the lost member rejoins.
func TestSkipSurvivesItsLeader(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backup := farBackup(t)
		const delay = time.Millisecond
		stranded := 0
		for moment, ended := delay/2, false; !ended; moment += delay {
			c := newCluster(t, 3, nil)
			c.write(c.leader(), 0, 3)
			c.converge()
			c.setLinks(transport.Link{DelayMin: delay, DelayMax: delay})
			leader, follower := c.leader(), c.follower()
			id := leader.Status().ID
			wait := restoring(within(t, time.Minute), follower, backup)
			time.Sleep(moment)

			c.net.Partition([]string{c.addr(id)})
			ended = follower.Status().Applied > farIndex
			require.NoError(t, wait(), "after %v", moment)

			if s := leader.Status(); s.Last > farIndex && s.Applied < farIndex {
				stranded++
			}
			c.stop(id)
			c.net.Heal()
			c.start(id)
			require.Len(t, c.converge(), 30)
			require.Greater(t, c.nextIndex(), farIndex)
			c.stopAll()
		}
		require.Positive(t, stranded, "no leader was lost with an uncommitted gap")
	})
}

// forwardOnly hides that a store can rewind.
type forwardOnly struct{ logmanager.Store }

// If one voter's store can't rewind, the skip depends on its leader. The others say whom they wait for. If that member
// never returns, a forced recovery lets the restore go on.
func TestLeaderIsLostDuringASkipWithoutAGap(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backup := farBackup(t)
		var hanging atomic.Pointer[journal]
		stores := boltStores(t)
		c := newCluster(t, 3, func(o *node.Options) {
			if o.ID == "n3" {
				stores(o)
				o.Store = forwardOnly{o.Store}
			}
			j := &journal{}
			j.saving = func(ctx context.Context, _ fsm.SnapshotWriter) error {
				if hanging.CompareAndSwap(j, nil) {
					<-ctx.Done()
				}
				return ctx.Err()
			}
			o.StateMachine = j
		})
		c.setLinks(lan)
		_, err := c.leader().TransferLeadership(within(t, time.Minute), "n1")
		require.NoError(t, err)
		time.Sleep(electionTimeout)
		leader, follower := c.leader().Status(), c.follower()
		hanging.Store(c.machine[leader.ID])
		ctx, restored := within(t, time.Minute), make(chan error, 1)
		go func() { restored <- follower.Restore(ctx, bytes.NewReader(backup)) }()
		c.eventually(func() bool { return hanging.Load() == nil })

		c.stop(leader.ID)
		delete(c.machine, leader.ID)
		time.Sleep(20 * time.Second)

		_, err = follower.Apply(within(t, time.Second), []byte("x"))
		require.ErrorContains(t, err, fmt.Sprintf("a restore depends on: [%s]; start them", leader.ID))
		require.Contains(t, fmt.Sprint(follower.Health().Problems), "start them, or see ResetPeers")
		others := slices.DeleteFunc(slices.Clone(leader.Configuration.Voters), func(p raft.Peer) bool { return p.ID == leader.ID })
		require.NoError(t, follower.ResetPeers(within(t, time.Minute), others))
		require.NoError(t, <-restored)
		require.Len(t, c.converge(), 30)
		require.Greater(t, c.nextIndex(), farIndex)
	})
}

func TestStopWaitsForASkipWithoutAGap(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backup, stores, log := farBackup(t), boltStores(t), &logBuffer{}
		c := newCluster(t, 3, func(o *node.Options) {
			stores(o)
			o.Store, o.Logger = forwardOnly{o.Store}, slog.New(slog.NewTextHandler(log, nil))
			o.StateMachine = &journal{saving: func(context.Context, fsm.SnapshotWriter) error {
				time.Sleep(2 * electionTimeout)
				return nil
			}}
		})
		require.Equal(t, 3, log.count("pass CanRewind on"))
		c.setLinks(lan)
		leader := c.leader()
		wait := restoring(within(t, time.Minute), c.follower(), backup)
		c.eventually(func() bool { return len(leader.Status().Configuration.Outgoing) > 0 })

		c.stop(leader.Status().ID)

		require.NoError(t, wait())
		require.Len(t, c.converge(), 30)
	})
}

// One full voter stops before the gap. Only the witness's log has the writes after it when the leader is lost.
func TestRecoveryTakesAWitnessLogAcrossAGap(t *testing.T) {
	slow.Test(t)
	t.Run("first attempt", func(t *testing.T) { recoverAcrossAGap(t, false) })
	t.Run("after an attempt without the witness", func(t *testing.T) { recoverAcrossAGap(t, true) })
}

func recoverAcrossAGap(t *testing.T, isRepeated bool) {
	slowLeader := func(o *node.Options) {
		if o.ID == "n1" {
			o.StateMachine = &journal{saving: func(context.Context, fsm.SnapshotWriter) error {
				time.Sleep(2 * electionTimeout)
				return nil
			}}
		}
	}
	withWitness(t, slowLeader, func(t *testing.T, g *trio) {
		wait := restoring(g.soon(), g.nodes["n1"], farBackup(t))
		g.eventually(func() bool { return g.nodes["n2"].Status().Configuration.SkipTo.Index != 0 })
		time.Sleep(electionTimeout)
		require.Less(t, g.nodes["n2"].Status().Last, farIndex)
		g.crash("n2")
		require.NoError(t, wait())
		g.write("n1", "later")
		want := g.state("n1")
		g.crash("n1")
		g.crash("w1")
		if isRepeated {
			_, err := node.Recover(g.dirs["n2"], []raft.Peer{peerNamed("n2")})
			require.NoError(t, err)
			// Advance the virtual clock, because each recovery names its copy of the log after the time.
			time.Sleep(time.Second)
		}

		_, err := datadir.Dir{Path: g.dirs["n2"]}.Recover(&datadir.Dir{Path: g.dirs["w1"]}, []raft.Peer{peerNamed("n2")}, false)

		require.NoError(t, err)
		g.start("n2")
		require.Equal(t, want, g.state("n2"))
	})
}
