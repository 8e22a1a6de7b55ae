package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A member founded the group alone. It is a learner by now, and its disk is replaced. The log that
// it gets begins with a configuration in which it is the only voter. If it is cut off at that
// point, or restarted, it must not believe that it leads.
func TestScenarioEmptiedFirstVoterDoesNotLeadAlone(t *testing.T) {
	for _, again := range []bool{false, true} {
		playIn(t, roomy(1, 1), func(c *Cluster) {
			founder, other := c.elect(), c.members[1]
			c.elapse(c.swarm.Election)
			edits := append(edit(message.EditAdd, other), edit(message.EditDemote, founder)...)
			r := c.change(founder, edits)
			c.check(r.Answered && r.Err == nil, "I35 not vacuous", "the change: %v", r.Err)
			c.elect(other)
			c.filter = func(_, to int, data []byte) int {
				msg := c.decoded(data)
				for _, e := range entriesOf(&msg) {
					if to == founder.Index && e.Index > 1 {
						return 0 // more does not arrive
					}
				}
				return 1
			}
			founder.loseDisk(raft.Configuration{}, &episode{})
			c.runWhile(func() bool { return !founder.up() || founder.Current.Last() == 0 },
				c.now+20*c.swarm.Election)
			c.check(founder.Current.Last() == 1, "I35 not vacuous", "it holds %d entries",
				founder.Current.Last())
			mend := c.cut([]int{other.Index}, []int{founder.Index})
			if again {
				founder.crash(false, 0)
			}
			for range 20 {
				c.elapse(c.swarm.Election)
				c.check(founder.Status.Role != core.Leader, "I9 leader completeness",
					"m%d leads alone, with one entry", founder.Index)
			}
			mend()
		})
	}
}

// The same member has got the configuration with which the group's first term began, in which it is
// the only voter. Then there is another leader, and no voter that it could ask who that is.
func TestScenarioEmptiedFirstVoterFollowsANewLeader(t *testing.T) {
	playIn(t, roomy(1, 1), func(c *Cluster) {
		founder, other := c.elect(), c.members[1]
		c.elapse(c.swarm.Election)
		edits := append(edit(message.EditAdd, other), edit(message.EditDemote, founder)...)
		r := c.change(founder, edits)
		c.check(r.Answered && r.Err == nil, "I35 not vacuous", "the change: %v", r.Err)
		c.elect(other)
		c.filter = func(_, to int, data []byte) int {
			msg := c.decoded(data)
			for _, e := range entriesOf(&msg) {
				if to == founder.Index && e.Index > 2 {
					return 0 // more does not arrive
				}
			}
			return 1
		}
		founder.loseDisk(raft.Configuration{}, &episode{})
		c.runWhile(func() bool { return !founder.up() || founder.Current.Last() < 2 },
			c.now+20*c.swarm.Election)
		c.check(founder.Current.Last() == 2, "I35 not vacuous", "it holds %d entries",
			founder.Current.Last())
		other.crash(false, 0)
		c.elect(other)
	})
}
