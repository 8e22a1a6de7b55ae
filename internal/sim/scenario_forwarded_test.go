package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// Learners come and go under one leader, and each forwards a command. The first is added again, and
// then a second copy of its batch arrives.
func TestScenarioLateCopyOfABatchFromAMemberThatCameBack(t *testing.T) {
	playIn(t, roomy(1, 5), func(c *Cluster) {
		l := c.elect()
		var first []byte
		c.filter = func(_, _ int, data []byte) int {
			if b, ok := c.decoded(data).Body.(*message.Propose); ok && len(b.Commands) > 0 && first == nil {
				first = slices.Clone(data)
			}
			return 1
		}
		learners := c.but(l)
		for _, m := range learners {
			c.mustChange(l, edit(message.EditAddLearner, m))
			c.elapse(c.swarm.Election)
			c.writeOne(m)
			c.elapse(c.swarm.Election)
			c.mustChange(l, edit(message.EditRemove, m))
		}
		c.mustChange(l, edit(message.EditAddLearner, learners[0]))
		c.check(first != nil, "I35 not vacuous", "no command was forwarded")
		l.receive(first)
		c.elapse(c.swarm.Election) // I22 sees what is applied
	})
}

// All members propose ordered commands while transfers succeed or are called off, and some batches and replies are lost. Every
// command is acknowledged, in order (I60).
func TestScenarioOrderedCommandsCrossTransfers(t *testing.T) {
	w := calm(3)
	w.LinkDelay, w.Limits.Replication.BatchBytes = 5*time.Millisecond, 1<<10
	playIn(t, w, func(c *Cluster) {
		var ops []*op
		load := func(d time.Duration) {
			for end := c.now + d; c.now < end; c.elapse(3 * time.Millisecond) {
				for _, m := range c.members {
					ops = append(ops, c.write(nil, m, 0, checkers.CommandHead, 1, orderedFlavour))
				}
			}
		}
		for round := range 4 {
			l := c.elect()
			c.elapse(c.swarm.Election)
			seen := 0
			c.filter = func(_, _ int, data []byte) int {
				switch c.decoded(data).Body.(type) {
				case *message.Propose, *message.ProposeReply:
					seen++
					if seen%23 == 0 {
						return 0
					}
				}
				return 1
			}
			load(30 * time.Millisecond)
			c.askTransfer(l, c.but(l)[0].ID)
			if round%2 == 0 {
				load(6 * time.Millisecond)
				c.askTransfer(l, l.ID)
			}
			load(80 * time.Millisecond)
			c.filter = nil
			c.await("every command is acknowledged", func() bool {
				return !slices.ContainsFunc(ops, func(o *op) bool { return o.Fate != checkers.Acked })
			}, c.now+5*c.swarm.Election)
		}
	})
}

// importOn proposes ordered commands on the given members for the time d.
func (c *Cluster) importOn(members []*member, d time.Duration) (ops []*op) {
	for end := c.now + d; c.now < end; c.elapse(2 * time.Millisecond) {
		for _, m := range members {
			ops = append(ops, c.write(nil, m, 0, checkers.CommandHead, 1, orderedFlavour))
		}
	}
	return ops
}

// checkNoHole checks that the committed log has all the given commands. I60 checks their order.
func (c *Cluster) checkNoHole(ops []*op) {
	c.elapse(4 * c.swarm.Election)
	for _, o := range ops {
		c.check(o.Logged != 0, "I60 proposal order", "the ordered write %d of m%d is not committed", o.Serial, o.Member.Index)
	}
}

// A transfer is called off after the leader has granted its pre-vote, and the target wins anyway.
func TestScenarioImportCrossesALateTransfer(t *testing.T) {
	w := calm(3)
	w.LinkDelay, w.Limits.Replication.BatchBytes = 10*time.Millisecond, 1<<10
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		target, agreed := c.but(l)[0], false
		c.filter = func(from, _ int, data []byte) int {
			switch b := c.decoded(data).Body.(type) {
			case *message.RequestVoteReply:
				agreed = agreed || (from == l.Index && b.Granted)
			case *message.AppendEntries:
				if agreed && from == l.Index { // otherwise the target would lack entries, and lose
					return 0
				}
			}
			return 1
		}
		c.askTransfer(l, target.ID)
		c.await("the leader agrees", func() bool { return agreed }, c.now+c.swarm.Election)
		c.askTransfer(l, l.ID)
		ops := c.importOn(c.members, 80*time.Millisecond)
		c.filter = nil
		c.checkNoHole(ops)
		c.check(c.elect() == target, "I33 convergence", "the target has not won%s", c.summary())
	})
}

// The leader is removed, and the followers have batches in flight when its term ends.
func TestScenarioImportCrossesTheRemovalOfTheLeader(t *testing.T) {
	w := calm(3)
	w.LinkDelay, w.Limits.Replication.BatchBytes = 5*time.Millisecond, 1<<10
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		term := l.Status.Term
		c.filter = func(_, _ int, data []byte) int {
			if _, ok := c.decoded(data).Body.(*message.Propose); ok && l.Status.Term == term {
				return 0
			}
			return 1
		}
		c.askChange(l, edit(message.EditRemove, l), 0, 0)
		c.checkNoHole(c.importOn(c.but(l), 120*time.Millisecond))
	})
}
