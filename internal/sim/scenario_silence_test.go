package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// defaultTimes is a calm cluster with the default times of package node.
func defaultTimes(members int) *swarm.Swarm {
	w := calm(members)
	w.Election, w.Heartbeat = time.Second, 100*time.Millisecond
	w.Limits.ElectionTimeout, w.Limits.HeartbeatInterval = w.Election, w.Heartbeat
	w.Limits.SuspicionTimeout = 3 * w.Heartbeat
	return w
}

// electsAtMost runs a script on a settled cluster, whose term may rise by that much.
func electsAtMost(t *testing.T, w *swarm.Swarm, terms raft.Term, script func(*Cluster, *member)) {
	t.Helper()
	playIn(t, w, func(c *Cluster) {
		c.elect()
		c.elapse(2 * w.Election)
		l := c.elect()
		term := l.Status.Term
		script(c, l)
		for _, m := range c.members {
			c.check(m.Status.Term <= term+terms, "I34 stable leadership",
				"m%d moves from term %d to %d%s", m.Index, term, m.Status.Term, c.summary())
		}
	})
}

// A machine that dies without closing its connections is replaced after a few heartbeats (I33).
func TestScenarioSilentFailover(t *testing.T) {
	slow.Test(t)
	for _, members := range []int{3, 5} {
		var took []time.Duration
		for seed := uint64(0); seed < 100; seed += 4 { // the seed is also the phase of the heartbeats
			took = append(took, failover(t, defaultTimes(members), seed, false))
		}
		slices.Sort(took)
		t.Logf("%d members: median %v, at most %v", members, took[len(took)/2], slices.Max(took))
		if took[len(took)/2] >= 350*time.Millisecond || slices.Max(took) >= 500*time.Millisecond {
			report(t, &record.Failure{Invariant: "I33 convergence is quick", At: slices.Max(took),
				What: "a silent leader is replaced too late"})
		}
	}
}

// A frozen leader is replaced early unless it has a lease, which it keeps to the end (I24).
func TestScenarioFrozenLeader(t *testing.T) {
	for _, leased := range []bool{false, true} {
		electsAtMost(t, defaultTimes(3), 1, func(c *Cluster, l *member) {
			l.levels.WantsTenure = leased
			l.tellWorking(false)
			c.elapse(c.swarm.Election)
			l.pause(3 * c.swarm.Election)
			frozen := c.now
			c.elect(c.but(l)...)
			c.check(c.now-frozen > c.swarm.Election*8/10 == leased, "I33 convergence",
				"a frozen leader is replaced after %v; it had a lease: %v", c.now-frozen, leased)
		})
	}
}

// Whoever leads pauses again and again. The followers learn from their false alarm (I34).
func TestScenarioLeadersPause(t *testing.T) {
	slow.Test(t)
	electsAtMost(t, defaultTimes(5), 1, func(c *Cluster, _ *member) {
		for range 20 {
			c.leader().pause(500 * time.Millisecond)
			c.elapse(5 * time.Second)
		}
	})
}

// Only the new leader hears that the old one had merely paused. It tells the others (I34).
func TestScenarioOnlyTheSuccessorLearnsOfAPause(t *testing.T) {
	electsAtMost(t, defaultTimes(5), 1, func(c *Cluster, old *member) {
		old.pause(500 * time.Millisecond)
		l := c.elect(c.but(old)...)
		for _, m := range c.but(old, l) {
			c.cutFor(3*time.Second, []int{old.Index}, []int{m.Index})
		}
		c.elapse(5 * time.Second)
		l.pause(500 * time.Millisecond)
		c.elapse(5 * time.Second)
	})
}

// Pauses that grow, as under a rising load, never cause a false alarm (I34).
func TestScenarioPausesGrow(t *testing.T) {
	electsAtMost(t, defaultTimes(3), 0, func(c *Cluster, l *member) {
		for pause := 150 * time.Millisecond; pause < 800*time.Millisecond; pause += pause / 2 {
			l.pause(pause)
			c.elapse(10 * time.Second)
		}
	})
}

// A proxy resets the leader's connections, and new ones take long (I34).
func TestScenarioConnectionResetsCauseNoElection(t *testing.T) {
	electsAtMost(t, defaultTimes(3), 0, func(c *Cluster, l *member) {
		for range 10 {
			for _, i := range c.others(l.Index) {
				c.links[l.Index*len(c.members)+i].reset(700 * time.Millisecond)
			}
			c.elapse(2500 * time.Millisecond)
		}
	})
}

// A minority suspects the leader, and the majority still hears it (I34).
func TestScenarioMinoritySuspects(t *testing.T) {
	electsAtMost(t, defaultTimes(5), 0, func(c *Cluster, l *member) {
		c.cutFor(3*c.swarm.Election, []int{l.Index}, c.others(l.Index)[:2])
		c.elapse(5 * c.swarm.Election)
	})
}

// One command needs twenty election timeouts on a thin link. It commits without an election (I34).
func TestScenarioLargeCommandOnAThinLink(t *testing.T) {
	const size = 400_000
	w := slowLinks(4 * size)
	w.ValueBytes, w.Limits.MaxCommandBytes, w.SegmentBytes = size, 2*size, 4*size
	electsAtMost(t, w, 0, func(c *Cluster, l *member) {
		before := l.Status.Committed
		c.writeTo(l, commands{n: 1, bytes: size})
		c.elapse(w.OnLink(size) + 2*w.Election)
		c.check(l.Status.Role == core.Leader && l.Status.Committed > before, "I33 convergence",
			"the command is not committed%s", c.summary())
	})
}

// One voter has a state machine that is far behind. The leader hands over to the other one,
// whichever is first in line (I33).
func TestScenarioTransferAvoidsAReplayingVoter(t *testing.T) {
	for i := range 2 {
		electsAtMost(t, defaultTimes(3), 1, func(c *Cluster, l *member) {
			behind, ready := c.but(l)[i], c.but(l)[1-i]
			behind.hang()
			c.writeOne(l)
			c.elapse(3 * c.swarm.Election)
			c.askTransfer(l, "")
			c.elapse(c.swarm.Heartbeat)
			c.check(c.leader() == ready, "I33 convergence", "m%d does not lead%s", ready.Index, c.summary())
		})
	}
}
