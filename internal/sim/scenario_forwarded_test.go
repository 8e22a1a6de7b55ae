package sim

import (
	"slices"
	"testing"

	"github.com/jraft-go/jraft/internal/message"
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
