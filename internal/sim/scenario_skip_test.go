package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var skipSeedsFlag = flag.Int("skip-seeds", 0, "how many seeds TestSkipSeeds runs")

// TestSkipSeeds runs only seeds that restore backups, and lets the log skip for each backup. With even seeds, leaders
// also try commands. With every fourth pair of seeds, some members have stores that can't rewind.
func TestSkipSeeds(t *testing.T) {
	slow.Test(t)
	n, skips, rewinds := cmp.Or(*skipSeedsFlag, 3), 0, 0
	for seed, runs := *fromFlag, 0; runs < n && !(t.Failed() && *stopFlag); seed++ {
		if w := swarm.Draw(seed); !w.On[swarm.Restore] {
			continue
		}
		config := Config{Seed: seed, Finish: secondOpinion, OneGroup: true, Skips: true, Trials: seed%2 == 0}
		if seed/2%4 == 0 {
			config.ForwardOnly = checkers.Mix(seed)
		}
		r := Run(config)
		runs, skips, rewinds = runs+1, skips+r.Snapshots.Skips, rewinds+r.Snapshots.Rewinds
		if f := r.Failure; f != nil {
			t.Errorf("INVARIANT: %s\n  at %v: %s\n%s\nreplay: go test ./internal/sim -run TestSkipSeeds -from %d -skip-seeds 1",
				f.Invariant, f.At, f.What, f.Stack, seed)
		}
	}
	t.Logf("%d skips, %d gaps removed", skips, rewinds)
	if n >= 20 {
		require.Greater(t, skips, n/4, "I35 not vacuous: skips")
	}
}

// farBackup returns a backup for which the log has to skip.
func (c *Cluster) farBackup() (leader *member, r *restore) {
	c.Skips = true
	return c.olderBackup()
}

// forbidGaps restarts members with stores that can't rewind. Beside them, the log skips with a joint configuration.
func (c *Cluster) forbidGaps(members ...*member) {
	for _, m := range members {
		c.ForwardOnly |= 1 << m.Index
		m.crash(false, 0)
	}
	c.elapse(c.swarm.Election)
}

// holdSkip starts a restore, and runs until the leader waits for the snapshot of the skip.
func (c *Cluster) holdSkip(leader *member, r *restore) {
	r.skipTrial()
	leader.snapshots.Held = true
	r.begin(leader)
	c.await("the skip has begun", func() bool {
		return leader.Status.Configuration.Joint() || leader.Status.Configuration.SkipTo.Index != 0
	}, c.now+c.swarm.Election)
	c.elapse(c.swarm.Heartbeat)
}

func (c *Cluster) awaitRestored(r *restore) {
	c.await("the backup is restored", func() bool {
		outcome, _, over := r.machine.Outcome()
		return over && outcome == raft.Committed
	}, c.now+30*c.swarm.Election)
	c.check(c.report.Snapshots.Skips >= 1, "I35 not vacuous", "%d skips", c.report.Snapshots.Skips)
}

// Commands wait during a skip, and are applied after it. The group keeps its leader.
func TestScenarioSkipDelaysCommands(t *testing.T) {
	for old := range 4 {
		play(t, 3, func(c *Cluster) {
			c.forbidGaps(c.members[:old]...)
			leader, r := c.farBackup()
			term := leader.Status.Term
			c.holdSkip(leader, r)
			o := c.writeTo(leader, commands{n: 1, bytes: 20})
			c.elapse(c.swarm.Heartbeat)
			leader.snapshots.Release()
			c.awaitRestored(r)
			c.check(o.Fate == checkers.Acked && leader.Status.Term == term && !leader.Status.Configuration.Joint(),
				"I38 a healthy majority serves", "%v%s", o.err, c.summary())
		})
	}
}

// In a skip without a gap, the leader steps down while its snapshot is written. Nobody may lead until that is over,
// because the skip would overwrite the next leader's entries.
func TestScenarioSkipOutlastsItsLeadership(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		c.forbidGaps(c.members...)
		leader, r := c.farBackup()
		c.holdSkip(leader, r)
		c.cut([]int{leader.Index}, c.others(leader.Index))
		c.await("the leader steps down", func() bool { return leader.Status.Role != core.Leader }, c.now+3*c.swarm.Election)
		c.mend()
		c.elapse(6 * c.swarm.Election)
		leader.snapshots.Release()
		c.awaitRestored(r)
	})
}

// The leader, or a follower, loses power after each file operation of a restore with a skip of either kind.
func TestScenarioCrashAtEveryStepOfASkip(t *testing.T) {
	slow.Test(t)
	for variant := range 4 {
		leads, old := variant%2 == 0, variant/2
		everyStep(t, func(c *Cluster, n int) *member {
			c.forbidGaps(c.members[:old]...)
			leader, r := c.farBackup()
			m := leader
			if !leads {
				m = c.but(leader)[0]
			}
			r.skipTrial()
			m.disk.FS.StopAfter(n)
			r.begin(c.but(leader)[1])
			return m
		})
	}
}

// A witness can't send the snapshot of a skip. So nothing is committed after the skip until both full voters have it.
func TestScenarioSkipWaitsForBothFullVoters(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		c.forbidGaps(c.members...)
		x := c.cast()
		_, r := c.farBackup()
		c.holdSkip(x.leader, r)
		x.others[0].snapshots.Held = true
		x.leader.snapshots.Release()
		o := c.writeTo(x.leader, commands{n: 1, bytes: 20})
		c.elapse(2 * c.swarm.Election)
		c.check(o.Fate != checkers.Acked, "I36 restored whole", "a command is committed that only the leader can apply")
		x.others[0].snapshots.Release()
		c.awaitRestored(r)
	})
}

// strandGap cuts off a leader that then appends a gap, which no other member gets. It returns the next leader.
func (c *Cluster) strandGap(old *member, r *restore) *member {
	c.holdSkip(old, r)
	c.cutFor(never, []int{old.Index}, c.others(old.Index))
	old.snapshots.Release()
	c.await("the gap is stored", func() bool { return old.Status.Durable > c.history.Commit()+1 }, c.now+c.swarm.Election)
	old.crash(true, 0)
	return c.elect(c.but(old)...)
}

// The others go on without the leader's gap. When that member returns, it removes the gap, for entries or for a snapshot.
// It loses power while that removal is not durable.
func TestScenarioGapIsOverwritten(t *testing.T) {
	for _, compacts := range []bool{false, true} {
		w := calm(3)
		w.Limits.TrailingEntries, w.KeepSnapshots = 0, 1
		if !compacts {
			// The new leader takes a snapshot after the abandoned skip. The older snapshot keeps the entries in its log.
			w.Limits.TrailingEntries, w.KeepSnapshots = 100, 2
		}
		playIn(t, w, func(c *Cluster) {
			old, r := c.farBackup()
			next := c.strandGap(old, r)
			c.writeTo(next, commands{n: 3, bytes: 20})
			c.elapse(c.swarm.Election)
			if compacts {
				next.snapshots.Request()
				c.elapse(c.swarm.Election)
			}
			// Let the old leader store the new term first, because it applies and installs nothing before that.
			c.filter = func(_, _ int, data []byte) int {
				msg := c.decoded(data)
				_, entries := msg.Body.(*message.AppendEntries)
				_, snapshot := msg.Body.(*message.InstallSnapshot)
				return int(record.Bit(!entries && !snapshot))
			}
			c.mend()
			c.elapse(c.swarm.Election)
			old.disk.Held, c.filter = true, nil
			c.await("the gap is removed", func() bool { return c.report.Snapshots.Rewinds > 0 }, c.now+3*c.swarm.Election)
			c.elapse(2 * c.swarm.Heartbeat)
			old.snapshots.Request()
			c.elapse(c.swarm.Election)
			c.check(old.Status.Snapshot.Configuration.SkipTo.Index != 0, "I27 snapshots never go back",
				"m%d has replaced the snapshot that explains the gap on its disk", old.Index)
			old.crash(true, 0)
			old.disk.Held = false
		})
	}
}

// The other full voter misses the marker, so the witness must keep its log. The leader ends its term.
func TestScenarioSkipIsAbandoned(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		_, r := c.farBackup()
		term := x.leader.Status.Term
		c.filter = func(_, to int, _ []byte) int {
			return int(record.Bit(to != x.others[0].Index || x.leader.Status.Configuration.SkipTo.Index == 0))
		}
		c.holdSkip(x.leader, r)
		x.leader.snapshots.Release()
		c.await("the term ends", func() bool { return x.leader.Status.Term > term }, c.now+10*c.swarm.Election)
		c.check(c.report.Snapshots.Skips == 0, "I36 restored whole", "the log skips without the other full voter")
	})
}

// In this seed, a message of an old term is the leader's first input after the time for its skip has run out.
func TestScenarioOnlyATickAbandonsASkip(t *testing.T) {
	if r := Run(Config{Seed: 1798875420, FollowerCommit: true, Trials: true, RememberCommit: true}); r.Failure != nil {
		t.Error(r.Failure)
	}
}

// A voter whose store can't rewind is down during a skip with a gap, and catches up from a snapshot.
func TestScenarioOldVoterMissesAGap(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		leader, r := c.farBackup()
		old := c.but(leader)[0]
		c.ForwardOnly = 1 << old.Index
		old.crash(false, 5*c.swarm.Election)
		c.elapse(4 * c.swarm.Election)
		c.holdSkip(leader, r)
		c.check(!leader.Status.Configuration.Joint(), "I35 not vacuous", "the skip has no gap")
		c.elapse(2 * c.swarm.Election)
		leader.snapshots.Release()
		c.awaitRestored(r)
	})
}

// loseMarker restarts a member with a damaged manifest in the snapshot that explains its gap.
func (m *member) loseMarker() {
	m.snapshots.DamageMarker()
	m.crash(true, 0)
	m.c.elapse(m.c.swarm.Heartbeat)
	m.c.check(m.Status.LacksState, "I35 not vacuous", "m%d has all of its state", m.Index)
}

// A member can't tell its overwritten gap from compacted entries. It must not acknowledge them, and gets the leader's
// snapshot, although that ends before its log. It loses power after each file operation of that repair.
func TestScenarioOverwrittenGapLosesItsMarker(t *testing.T) {
	slow.Test(t)
	everyStep(t, func(c *Cluster, n int) *member {
		old, r := c.farBackup()
		next := c.strandGap(old, r)
		c.elapse(c.swarm.Heartbeat)
		old.loseMarker()
		c.check(next.Status.Last.Index+1 < old.Status.First, "I35 not vacuous", "the leader has passed the gap")
		old.disk.FS.StopAfter(n)
		c.mend()
		return old
	})
}

// The leader and the witness commit a gap while the other full voter has only the marker. The witness restarts from a
// later snapshot, and must still pass the gap on when the leader is lost.
func TestScenarioRestartedWitnessPassesOnAGap(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		_, r := c.farBackup()
		c.holdSkip(x.leader, r)
		x.others[0].crash(true, never)
		x.leader.snapshots.Release()
		c.awaitRestored(r)
		x.witness.snapshots.Request()
		c.elapse(c.swarm.Election)
		x.leader.crash(true, never)
		x.witness.crash(true, 0)
		x.others[0].restartAfter(0)
		c.await("the other full voter leads", func() bool { return c.leader() == x.others[0] }, c.now+30*c.swarm.Election)
	})
}
