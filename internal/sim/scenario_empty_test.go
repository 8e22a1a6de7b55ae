package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var emptySeedsFlag = flag.Int("empty-seeds", 0, "how many seeds TestScenarioEmptyMembers runs")

// keepingEntryOne sets Options.SnapshotFirst, and limits under which the logs keep entry 1.
func keepingEntryOne(w *swarm.Swarm) *swarm.Swarm {
	w.Limits.SnapshotFirst, w.Limits.TrailingEntries, w.Limits.TrailingBytes = true, 10_000, 0
	return w
}

// TestScenarioEmptyMembers plays the ordinary seeds that have both snapshots and empty members, with all their faults.
func TestScenarioEmptyMembers(t *testing.T) {
	slow.Test(t)
	n, installs := cmp.Or(*emptySeedsFlag, sample(24)), 0
	for seed, runs := *fromFlag, 0; runs < n && !(t.Failed() && *stopFlag); seed++ {
		config := Config{Seed: seed, Finish: secondOpinion, Trials: seed%3 == 0}
		if w := keepingEntryOne(ownSwarm(&config)); w.SnapshotEvery == 0 || w.Machines() == w.Members {
			continue
		}
		r := Run(config)
		runs, installs = runs+1, installs+r.Snapshots.Installs
		if f := r.Failure; f != nil {
			t.Errorf("INVARIANT: %s\n  at %v: %s\n%s\nreplay: go test ./internal/sim -run 'TestScenarioEmptyMembers$' -from %d -empty-seeds 1",
				f.Invariant, f.At, f.What, f.Stack, seed)
		}
	}
	t.Logf("%d installs", installs)
	if n >= 20 {
		require.Greater(t, installs, n/4, "I35 not vacuous: installs")
	}
}

// A voter loses its disk, and restarts with or without the initial peers. The leader has a full snapshot, or is a database.
func TestScenarioEmptyMemberInstalls(t *testing.T) {
	for _, databases := range []uint{0, 0b111} {
		for _, hasPeers := range []bool{false, true} {
			w := keepingEntryOne(calm(3))
			w.Databases = databases
			playIn(t, w, func(c *Cluster) {
				l := c.elect()
				c.writeTo(l, commands{n: 2, bytes: w.ValueBytes})
				c.elapse(w.Election)
				l.snapshots.MakeRoom()
				c.elapse(w.Election)
				require.Equal(t, databases != 0, l.Status.Snapshot.Mark, "a database's routine snapshot has no state")
				m, first := c.but(l)[0], raft.Configuration{}
				if hasPeers {
					first = c.first
				}
				m.loseDisk(first, &episode{})
				c.elapse(20 * w.Election)
				c.check(l.Status.First == 1 && m.Status.First > 1 && m.Status.Applied == l.Status.Applied, checkers.SnapshotFirst,
					"the empty member has not installed a snapshot%s", c.summary())
			})
		}
	}
}

// A database adds two voters in quick succession. The second finds a snapshot without the state, just after a save for the first.
func TestScenarioEmptyMembersJoinInQuickSuccession(t *testing.T) {
	for _, w := range []*swarm.Swarm{roomy(3, 2), keepingEntryOne(roomy(3, 2))} {
		w.Databases = 0b11111
		playIn(t, w, func(c *Cluster) {
			l := c.elect()
			for _, joiner := range c.members[3:] {
				for range w.KeepSnapshots {
					c.writeTo(l, commands{n: 2, bytes: w.ValueBytes})
					c.elapse(w.Election / 4)
					l.snapshots.MakeRoom()
					c.elapse(w.Election / 4)
				}
				begun := c.now
				c.answers(l, edit(message.EditAdd, joiner), nil)
				c.check(joiner.Status.First > 1, "I35 not vacuous", "m%d has got the log", joiner.Index)
				c.check(c.now-begun < 5*w.Election, "I33 convergence", "m%d has waited for %v", joiner.Index, c.now-begun)
			}
		})
	}
}

// The witness offers its entries to an empty voter whose install is slow, or that the leader can't reach.
func TestScenarioEmptyMemberBesideAWitness(t *testing.T) {
	for _, isCutOff := range []bool{false, true} {
		playIn(t, keepingEntryOne(witnessed(2)), func(c *Cluster) {
			x := c.cast()
			c.writeAndCompact(x.leader)
			m := x.others[0]
			m.loseDisk(c.first, &episode{})
			c.writeTo(x.leader, commands{n: 2, bytes: c.swarm.ValueBytes})
			if isCutOff {
				defer c.cutBetween(x.leader, m)()
				c.elapse(30 * c.swarm.Election)
				c.check(m.Status.Applied == x.leader.Status.Applied, checkers.KeepsOnlyLacking, "the voter stays empty%s", c.summary())
				return
			}
			m.snapshots.Held = true
			c.elapse(30 * c.swarm.Election)
			c.check(m.Status.Installing.Last.Index > 0 && m.Status.Last.Index == 1, checkers.SnapshotFirst,
				"the voter does not wait for the snapshot%s", c.summary())
			m.snapshots.Release()
		})
	}
}
