package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var skipSeedsFlag = flag.Int("skip-seeds", 0, "how many seeds TestSkipSeeds runs")

// TestSkipSeeds runs only seeds that restore backups, and lets the log skip for each backup. With even seeds, leaders
// also try commands.
func TestSkipSeeds(t *testing.T) {
	slow.Test(t)
	n, skips := cmp.Or(*skipSeedsFlag, 3), 0
	for seed, runs := *fromFlag, 0; runs < n && !(t.Failed() && *stopFlag); seed++ {
		if w := swarm.Draw(seed); !w.On[swarm.Restore] {
			continue
		}
		r := Run(Config{Seed: seed, Finish: secondOpinion, OneGroup: true, Skips: true, Trials: seed%2 == 0})
		runs, skips = runs+1, skips+r.Snapshots.Skips
		if f := r.Failure; f != nil {
			t.Errorf("INVARIANT: %s\n  at %v: %s\n%s\nreplay: go test ./internal/sim -run TestSkipSeeds -from %d -skip-seeds 1",
				f.Invariant, f.At, f.What, f.Stack, seed)
		}
	}
	t.Logf("%d skips", skips)
	if n >= 20 {
		require.Greater(t, skips, n/4, "I35 not vacuous: skips")
	}
}

// farBackup returns a backup for which the log has to skip.
func (c *Cluster) farBackup() (leader *member, r *restore) {
	c.Skips = true
	return c.olderBackup()
}

// holdSkip starts a restore, and runs until the leader waits for the snapshot of the skip.
func (c *Cluster) holdSkip(leader *member, r *restore) {
	r.skipTrial()
	leader.snapshots.Held = true
	r.begin(leader)
	c.await("the skip has begun", func() bool { return leader.Status.Configuration.Joint() }, c.now+c.swarm.Election)
	c.elapse(c.swarm.Heartbeat)
}

func (c *Cluster) awaitRestored(r *restore) {
	c.await("the backup is restored", func() bool {
		outcome, _, over := r.machine.Outcome()
		return over && outcome == raft.Committed
	}, c.now+30*c.swarm.Election)
	c.check(c.report.Snapshots.Skips == 1, "I35 not vacuous", "%d skips", c.report.Snapshots.Skips)
}

// Commands wait during a skip, and are applied after it. The group keeps its leader.
func TestScenarioSkipDelaysCommands(t *testing.T) {
	play(t, 3, func(c *Cluster) {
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

// The leader steps down while its snapshot is written. Nobody may lead until that is over, because the skip would
// overwrite the next leader's entries.
func TestScenarioSkipOutlastsItsLeadership(t *testing.T) {
	play(t, 3, func(c *Cluster) {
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

// The leader, or a follower, loses power after each file operation of a restore with a skip.
func TestScenarioCrashAtEveryStepOfASkip(t *testing.T) {
	slow.Test(t)
	for _, leads := range []bool{true, false} {
		everyStep(t, func(c *Cluster, n int) *member {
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
