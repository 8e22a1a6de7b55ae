package sim

import (
	"slices"
	"testing"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
)

// A learner rejects an entry, gets it, is removed, and is added again by the same leader. Only then
// do its rejections arrive. They must not pass for answers to the new probes, which would prove
// that it has lost its log (I40).
func TestScenarioRejectionFromBeforeARemoval(t *testing.T) {
	playIn(t, roomy(3, 1), func(c *Cluster) {
		l, learner := c.elect(), c.members[3]
		c.elapse(c.swarm.Election)
		last := l.Status.Last.Index + 1 // the entry that adds it
		var late [][]byte
		c.filter = func(_, to int, data []byte) int {
			msg := c.decoded(data)
			if b, ok := msg.Body.(*message.AppendEntriesReply); ok && b.Reject && len(late) < 12 {
				late = append(late, slices.Clone(data))
				return 0
			}
			newer := slices.ContainsFunc(entriesOf(&msg), func(e raft.Entry) bool { return e.Index > last })
			return int(record.Bit(to != learner.Index || !newer))
		}
		for _, kind := range []message.EditKind{message.EditAddLearner, message.EditRemove} {
			c.change(l, edit(kind, learner))
			c.elapse(20 * c.swarm.Election)
		}
		c.check(learner.Status.Last.Index == last && len(l.Status.Peers) == 2, "I35 not vacuous",
			"the leader has forgotten the learner, which has the rejected entry%s", c.summary())

		c.change(l, edit(message.EditAddLearner, learner))
		for range 20 {
			for _, data := range late {
				c.links[learner.Index*len(c.members)+l.Index].deliver(data)
			}
			c.elapse(c.swarm.LinkDelay)
		}
	})
}
