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
