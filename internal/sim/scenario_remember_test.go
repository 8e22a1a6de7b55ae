package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/mistakes"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var (
	rememberFlag      = flag.Bool("remember", false, "in TestSeed, the members remember their commit indexes")
	rememberSeedsFlag = flag.Int("remember-seeds", 0, "how many seeds TestScenarioRememberedCommits plays")
)

// Ordinary seeds, with all their faults, the operator's mistakes and Hosts. One in four has trials.
func TestScenarioRememberedCommits(t *testing.T) {
	slow.Test(t)
	n, recalls, rollbacks := cmp.Or(*rememberSeedsFlag, sample(20)), 0, 0
	for seed := *fromFlag; seed < *fromFlag+uint64(n) && !(t.Failed() && *stopFlag); seed++ {
		r := Run(Config{Seed: seed, RememberCommit: true, Trials: seed%4 == 0, Finish: func(c *Cluster) {
			secondOpinion(c)
			recalls += c.history.Recalls
		}})
		if r.Failure != nil {
			t.Error(r.Failure)
		}
		rollbacks += r.Membership.PutBack
		if seed%4 == 1 {
			report(t, Run(Config{Seed: seed, RememberCommit: true, Skips: true, OneGroup: true}).Failure)
			report(t, Run(Config{Seed: seed, RememberCommit: true, Script: func(c *Cluster) {
				c.operate(mistakes.RunGivenUp)
			}}).Failure)
		}
	}
	t.Logf("in %d seeds with %d rollbacks, %d starts used a remembered commit index", n, rollbacks, recalls)
	if n >= 20 {
		require.Positive(t, recalls, "I35 not vacuous: remembered commit indexes")
	}
}

// playRemembering plays a script in a group of three whose members remember their commit indexes.
func playRemembering(t *testing.T, script func(*Cluster, *swarm.Stream)) {
	t.Helper()
	for seed := range uint64(4) {
		w := roomy(3, 1)
		w.Keys = 4
		report(t, Run(Config{Seed: seed, Swarm: w, RememberCommit: true, Script: func(c *Cluster) {
			c.firing = true
			script(c, swarm.NewStream(seed, 8001))
			c.liveness()
		}}).Failure)
	}
}

// expectAlone cuts a member's links and its power, and checks how much of its log it then applies.
func (c *Cluster) expectAlone(m *member, applied raft.Index) {
	c.cutFor(never, []int{m.Index}, c.others(m.Index))
	m.crash(true, c.swarm.Heartbeat)
	c.elapse(3 * c.swarm.Election)
	got := m.snapshots.Applier.Applied()
	c.check(m.up() && got == applied, "I52 a recalled entry is committed",
		"m%d has applied %d entries without a leader, not %d", m.Index, got, applied)
}

// strand leaves a leader with entries that it can't commit, and returns its commit index.
func (c *Cluster) strand(draw *swarm.Stream, l *member) raft.Index {
	c.cutFor(never, []int{l.Index}, c.others(l.Index))
	c.busy(draw, l)
	c.elapse(c.swarm.Election)
	c.check(l.Durable.Last() > l.Status.Committed, "I35 not vacuous", "m%d has no uncommitted entry", l.Index)
	return l.Status.Committed
}

func TestScenarioRecallAfterPowerCuts(t *testing.T) {
	playRemembering(t, func(c *Cluster, draw *swarm.Stream) {
		l := c.elect()
		c.busy(draw, l)
		committed := c.strand(draw, l)
		c.expectAlone(l, committed)
		c.expectAlone(l, committed)
	})
}

func TestScenarioRecallAfterRollback(t *testing.T) {
	playRemembering(t, func(c *Cluster, draw *swarm.Stream) {
		l := c.elect()
		m := c.but(l)[0]
		c.busy(draw, l)
		c.elapse(c.swarm.Election)
		older := m.copyDisk()
		last := older.content.Last()
		c.busy(draw, l)
		c.elapse(c.swarm.Election)
		c.putBack(m, older)
		c.expectAlone(m, last)
	})
}

func TestScenarioRecallDuringRecovery(t *testing.T) {
	playRemembering(t, func(c *Cluster, _ *swarm.Stream) { c.loseMajority(c.Seed%2 == 0) })
}

// A forced recovery drops entries that a member remembers as committed. The member rejoins with an older log, in a release
// that ignores the file, and stores uncommitted entries at the same indexes.
func TestScenarioRecallFromBeforeRecovery(t *testing.T) {
	playRemembering(t, func(c *Cluster, draw *swarm.Stream) {
		l := c.elect()
		survivor, returning := c.but(l)[0], c.but(l)[1]
		c.elapse(c.swarm.Election)
		older := returning.copyDisk()
		c.cutFor(never, []int{survivor.Index}, c.others(survivor.Index))
		for range 4 {
			c.busy(draw, l)
		}
		c.elapse(4 * c.swarm.Election)
		remembered := returning.Status.Committed
		l.stopForGood()
		c.putBack(returning, older)
		returning.switchOff()
		c.elapse(c.swarm.Election)
		c.mend()
		require.NoError(t, survivor.resetPeers([]*member{survivor}))
		c.elect(survivor)

		returning.commitFile.unused = true
		returning.restartAfter(0)
		require.NoError(t, c.change(survivor, edit(message.EditAdd, returning)).Err)
		c.elapse(c.swarm.Election)
		c.filter = func(from, _ int, _ []byte) int {
			if from == returning.Index {
				return 0
			}
			return 1
		}
		c.busy(draw, survivor)
		c.elapse(c.swarm.Election)
		require.Greater(t, min(remembered, returning.Durable.Last()), c.history.Commit())

		returning.switchOff()
		returning.commitFile.unused, c.filter = false, nil
		returning.restartAfter(c.swarm.Heartbeat)
		c.expectAlone(returning, 0)
	})
}
