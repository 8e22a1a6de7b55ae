package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// loseAnswers drops all that a member sends, except for its requests for a read index.
func (c *Cluster) loseAnswers(of *member) {
	c.filter = func(from, _ int, data []byte) int {
		if _, asks := c.decoded(data).Body.(*message.ReadIndex); from == of.Index && !asks {
			return 0
		}
		return 1
	}
}

// readUnanswered lets a follower read while its leader hears nothing else from it, and reports
// whether the question alone has confirmed the read.
func (c *Cluster) readUnanswered(f, leader *member) (atOnce bool) {
	c.loseAnswers(f)
	defer func() { c.filter = nil }()
	c.await("it follows", func() bool { return f.up() && f.Status.Leader == leader.ID },
		c.now+c.swarm.Election)
	before := c.history.ReadsAtOnce
	c.readIn(mode{}, nil, f, 0)
	c.elapse(2 * c.swarm.Heartbeat)
	return c.history.ReadsAtOnce > before
}

// A follower's question confirms its read, until an older copy of its directory is put back (I23).
func TestScenarioReadRequestOfARolledBackFollower(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f := c.but(l)[0]
		older := f.copyDisk()
		c.writeOne(l)
		c.elapse(c.swarm.Election)
		c.check(c.readUnanswered(f, l), "I35 not vacuous", "the read has waited for a round")
		c.putBack(f, older)
		c.check(!c.readUnanswered(f, l), "I23 read quorum", "an older copy has confirmed a read")
	})
}

// A follower has acknowledged nothing to its leader, so only its incarnation shows that it has lost
// its disk (I23).
func TestScenarioReadRequestOfAnEmptiedFollower(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		old := c.elect()
		c.elapse(c.swarm.Election)
		f, l := c.but(old)[0], c.but(old)[1]
		c.cut(c.others(f.Index), []int{f.Index}, bulk)
		mend := c.cut([]int{f.Index}, c.others(f.Index))
		old.crash(true, 0)
		f.crash(true, 0) // so it does not know what is committed, either
		c.elapse(c.swarm.Heartbeat)
		l = c.elect(old, l)
		mend()
		write := c.writeOne(l)
		c.await("it commits", func() bool { return write.Fate == checkers.Acked }, c.now+c.swarm.Election)
		c.elapse(c.swarm.Election)
		c.check(c.readUnanswered(f, l), "I35 not vacuous", "the read has waited for a round")
		f.loseDisk(c.first, &episode{})
		c.check(!c.readUnanswered(f, l), "I23 read quorum", "a new directory has confirmed a read")
		c.mend()
	})
}
