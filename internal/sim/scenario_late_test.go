package sim

import (
	"slices"
	"testing"
	"time"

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

// A group goes back to a release without lives, compacts its logs, and gets another life with the
// next upgrade. Only then do messages of its first life arrive. Their senders must not be reported
// as members of another group (I40).
func TestScenarioMessagesOfAnEarlierLife(t *testing.T) {
	w := calm(3)
	w.KeepSnapshots = 1
	playIn(t, w, func(c *Cluster) {
		restartAll := func(downgraded bool) *member {
			c.downgraded = downgraded
			for _, m := range c.members {
				m.crash(false, time.Millisecond)
			}
			c.elect()
			c.elapse(2 * c.swarm.Election)
			return c.elect()
		}
		l := c.elect()
		c.elapse(c.swarm.Election)
		first := l.Status.Configuration.Life
		var late []func()
		c.filter = func(from, to int, data []byte) int {
			link, kept := c.links[from*len(c.members)+to], slices.Clone(data)
			late = append(late, func() { link.deliver(kept) })
			return 1
		}
		c.writeOne(c.but(l)[0])
		c.elapse(c.swarm.Election)
		c.filter = nil

		l = restartAll(true)
		for range 2 { // a log goes by whole segments, so the first life needs a few after it
			for range 16 {
				c.writeTo(l, commands{n: 8, bytes: 100})
				c.elapse(c.swarm.Election / 10)
			}
			for _, m := range c.members {
				m.snapshots.Request()
			}
			c.elapse(c.swarm.Election)
		}
		second := restartAll(false).Status.Configuration.Life
		c.check(first != 0 && second != 0 && second != first, "I35 not vacuous",
			"the lives are %d and %d", first, second)

		for _, deliver := range late {
			deliver()
			c.elapse(c.swarm.LinkDelay)
		}
	})
}
