package sim

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// Messages take longer than a turn, so all members ask at once. They settle who goes first, and no
// term is spent on a split vote.
func TestScenarioNoSplitVoteOnSlowLinks(t *testing.T) {
	slow.Test(t)
	const starts = 20
	w := calm(3)
	w.LinkDelay = w.Election / 20
	playIn(t, w, func(c *Cluster) {
		first := c.elect().Status.Term
		for range starts {
			c.elapse(c.swarm.Election)
			down := c.leader()
			for _, m := range c.but(down) {
				m.crash(true, time.Millisecond)
			}
			down.crash(true, 4*c.swarm.Election)
			c.elect()
			c.elapse(4 * c.swarm.Election)
		}
		spent := c.elect().Status.Term - first
		c.check(spent <= starts+2, "I34 stable leadership", "%d elections take %d terms", starts, spent)
	})
}

// The same with every member up, so that two rivals could each get a quorum of pre-votes from the
// others.
func TestScenarioNoSplitVoteAmongFive(t *testing.T) {
	slow.Test(t)
	const starts, splits = 40, 3
	w := calm(5)
	w.LinkDelay = w.Election / 20
	restartAll(t, w, starts, splits)
}

// On slower links, a member often gives way to a better one and is then asked by a worse one. It
// must keep waiting.
func TestScenarioPausedCandidateKeepsWaiting(t *testing.T) {
	slow.Test(t)
	const starts, splits = 100, 10
	w := calm(5)
	w.LinkDelay = w.Election / 10
	restartAll(t, w, starts, splits)
}

// restartAll restarts all members at once, again and again, and bounds the split votes.
func restartAll(t *testing.T, w *swarm.Swarm, starts, splits raft.Term) {
	playIn(t, w, func(c *Cluster) {
		first := c.elect().Status.Term
		for range starts {
			c.elapse(c.swarm.Election)
			for _, m := range c.members {
				m.crash(true, time.Millisecond)
			}
			c.elect()
		}
		spent := c.elect().Status.Term - first
		c.check(spent <= starts+splits, "I34 stable leadership",
			"%d elections take %d terms", starts, spent)
	})
}

// Only one member reaches a majority. It needs the pre-votes of two that can't win, and gets them
// whether or not they have more merit.
func TestScenarioWorseCandidateWinsIfTheBetterCannot(t *testing.T) {
	slow.Test(t)
	for hub := range 3 {
		play(t, 5, func(c *Cluster) {
			c.elect()
			c.elapse(c.swarm.Election)
			const long = time.Minute
			for i, m := range c.members {
				m.crash(true, time.Millisecond)
				for _, j := range c.others(i) {
					if i > 2 || j > 2 || (i != hub && j != hub) {
						c.cutFor(long, []int{i}, []int{j})
					}
				}
			}
			c.elect(c.members[hub])
			c.elapse(long)
		})
	}
}
