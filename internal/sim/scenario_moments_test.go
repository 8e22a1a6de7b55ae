package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// These are moments that only one seed in hundreds meets.

// A leader is paused while the answers to its heartbeats wait for it. Its lease counts from when it
// asked, so it has none left when the others elect a successor.
func TestScenarioLateAnswersRenewNoLease(t *testing.T) {
	playOften(t, leased(3, 0), func(c *Cluster) {
		l := c.elect()
		c.holdsLeaseSoon(l)
		c.filter = func(_, to int, data []byte) int {
			if _, ok := c.decoded(data).Body.(*message.HeartbeatReply); ok && to == l.Index {
				l.pause(c.swarm.Election * 9 / 10)
			}
			return 1
		}
		c.runWhile(func() bool { return !l.paused }, c.now+c.swarm.Election)
		c.filter = nil
		l.leave(c.but(l))
		c.runWhile(func() bool { return l.paused }, c.now+c.swarm.Election)
		c.elapse(c.swarm.LinkDelay)
		l.pause(never)       // before it can step down
		c.elect(c.but(l)...) // I24 compares
	})
}

// A follower's disk hangs, and it gets the same entries again and again. It holds one answer.
func TestScenarioRepeatedEntriesOnAHungDisk(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		m := c.but(l)[0]
		m.disk.Held = true
		c.filter = func(_, to int, data []byte) int {
			if msg := c.decoded(data); to == m.Index && len(entriesOf(&msg)) > 0 {
				return 100
			}
			return 1
		}
		c.writeOne(l)
		c.elapse(c.swarm.Heartbeat) // I31 counts
	})
}

// Members that have long been alone reach each other again. They still try at the usual pace.
func TestScenarioElectionSoonAfterAPartition(t *testing.T) {
	playOften(t, calm(3), func(c *Cluster) {
		c.elect()
		all := indexes(c.members)
		mend := c.cut(all, all)
		c.elapse(20 * c.swarm.Election)
		mend()
		c.await("a leader", func() bool { return c.leader() != nil }, c.now+3*c.swarm.Election)
	})
}

// The caller of a restore gives up after any chunk. I36 compares what it is told with what happens.
func TestScenarioRestoreEndsAtEveryChunk(t *testing.T) {
	slow.Test(t)
	for n, over := uint32(0), false; !over; n++ {
		play(t, 3, func(c *Cluster) {
			c.swarm.Limits.MaxCommandBytes = 80
			leader, r := c.olderBackup()
			c.swarm.ApplyTime /= 100 // so that chunks are applied one by one
			r.begin(leader)
			c.await("the restore goes on", func() bool {
				_, _, over = r.machine.Outcome()
				return over || uint32(r.machine.Staged()) >= n
			}, c.now+c.swarm.Election)
			r.end(false)
		})
	}
}

// The last chunk of a backup reaches the leader, and its sender hears nothing more. When the caller
// gives up, the restore has taken effect, and I36 forbids to say otherwise.
func TestScenarioLastChunkWithoutAnAnswer(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		c.swarm.Limits.MaxCommandBytes = 80
		leader, r := c.olderBackup()
		m := c.but(leader)[0]
		r.begin(m)
		c.await("the last chunk is sent", func() bool { return r.lastAt != 0 }, c.now+c.swarm.Election)
		c.cut(c.others(m.Index), []int{m.Index})
		c.elapse(5 * c.swarm.Election)
		c.check(len(c.history.Restored()) == 1, "I35 not vacuous", "the restore has not taken effect")
		r.end(false)
	})
}

// The state machines are so slow that clients of sessions repeat most commands, and the repetitions
// meet them in one batch. I42 checks each answer.
func TestScenarioSessionsInBatches(t *testing.T) {
	slow.Test(t)
	w := calm(3)
	w.Visitors, w.Batchers, w.Results.Varied = 2, 0b011, true
	w.ThinkTime, w.ApplyTime = w.Heartbeat, w.Election
	playIn(t, w, func(c *Cluster) {
		c.serving = true
		c.startSessionClients()
		c.elapse(400 * c.swarm.Election)
		c.check(c.report.Sessions.Repeated > 0 && c.report.Sessions.NoResult > 0, "I35 not vacuous",
			"sessions: %+v", c.report.Sessions)
	})
}
