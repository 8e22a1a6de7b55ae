package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
)

// A leader whose heartbeats arrive and whose entries don't steps down for a healthy member (I33).
func TestScenarioBlockedLeader(t *testing.T) {
	playIn(t, roomy(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		c.filter = func(from, _ int, data []byte) int {
			msg := c.decoded(data)
			return int(record.Bit(from != l.Index || len(entriesOf(&msg)) == 0))
		}
		c.writeOne(l)
		c.elapse(8 * c.swarm.Election)
		next := c.leader()
		c.check(next != nil && next != l, "I33 convergence", "a blocked leader does not step down%s",
			c.summary())
		o := c.writeOne(next)
		c.runWhile(func() bool { return o.Fate == checkers.Open || o.Fate == checkers.Placed },
			c.now+c.swarm.Election)
		c.check(o.Fate == checkers.Acked, "I33 convergence", "the next leader is blocked, too%s",
			c.summary())
	})
}

// Leadership is transferred to a member that only the leader reaches. It can't win, and the leader
// continues in its term (I34).
func TestScenarioTransferToUnelectable(t *testing.T) {
	playIn(t, roomy(5, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		term, to := l.Status.Term, c.but(l)[0]
		for _, m := range c.but(l, to) {
			c.cut([]int{to.Index}, []int{m.Index})
			c.cut([]int{m.Index}, []int{to.Index})
		}
		r := c.askTransfer(l, to.ID)
		c.runWhile(func() bool { return !r.Answered }, c.now+4*c.swarm.Election)
		c.elapse(2 * c.swarm.Election)
		c.check(r.Err != nil && c.leader() == l && l.Status.Term == term, "I34 stable leadership",
			"m%d moves from term %d to %d%s", l.Index, term, l.Status.Term, c.summary())
	})
}
