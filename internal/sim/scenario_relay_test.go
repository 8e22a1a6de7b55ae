package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// cutBetween cuts the link between two members in both directions, until the result is called.
func (c *Cluster) cutBetween(a, b *member) (mend func()) {
	there, back := c.cut([]int{a.Index}, []int{b.Index}), c.cut([]int{b.Index}, []int{a.Index})
	return func() { there(); back() }
}

// writeBeyondLimit commits several times as much as the witness may keep.
func (c *Cluster) writeBeyondLimit(l *member) {
	for written := 0; int64(written) < 3*c.swarm.Limits.CatchUpBytes; written += 2 * c.swarm.ValueBytes {
		c.retryUntilAcked("a write is acknowledged", c.now+10*c.swarm.Election, func() *op {
			return c.writeTo(l, commands{n: 2, bytes: c.swarm.ValueBytes})
		})
		c.elapse(2 * c.swarm.Heartbeat)
	}
}

// The two full voters reach only the witness. Writes go on beyond its limit.
func TestScenarioWitnessRelaysAcrossACutLink(t *testing.T) {
	playIn(t, limited(2), func(c *Cluster) {
		x := c.cast()
		far := x.others[0]
		term := x.leader.Status.Term
		mend := c.cutBetween(x.leader, far)
		c.writeBeyondLimit(x.leader)
		c.awaitDroppable(x.witness, c.history.Commit(), "the far voter")
		mend()
		c.elapse(2 * c.swarm.Election)
		c.check(far.Status.Term == term, "I34 stable leadership", "the term has changed%s", c.summary())
	})
}

// The witness fills up for one voter. Then the leader stops, and that voter returns. Both have every write, so writes
// resume without the old leader.
func TestScenarioWitnessDoesNotAddUpOutages(t *testing.T) {
	playIn(t, limited(2), func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		c.fillWitness(x)
		x.leader.crash(true, never)
		x.others[0].restartAfter(0)
		c.awaitService()
	})
}

// The leader's disk hangs, so the other full voter and the witness commit without it. That voter has not lacked the
// entries, and its word alone must not make the witness discard them.
func TestScenarioWitnessKeepsWhatTheLeaderLacks(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		durable := x.leader.Durable.Last()
		x.leader.disk.Held = true
		c.writeTo(x.leader, commands{n: 8, bytes: 4000})
		c.elapse(7 * c.swarm.Election / 2)
		c.check(x.witness.Status.Committed > durable, "I35 not vacuous", "nothing is committed")
		c.check(x.witness.Status.Droppable <= durable, checkers.KeepsOnlyLacking, "the witness discards too much")
		x.leader.disk.Held = false
	})
}

// Only the witness has stored an entry, because the leader's disk hangs. The witness relays what precedes that entry.
func TestScenarioWitnessRelaysOnlyCommittedEntries(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		far := x.others[0]
		mend := c.cutBetween(x.leader, far)
		committed := c.commitOne()
		x.leader.disk.Held = true
		c.writeOne(x.leader)
		c.awaitDroppable(x.witness, committed, "the far voter")
		c.elapse(c.swarm.Heartbeat)
		c.check(x.witness.Current.Last() > far.Current.Last(), "I35 not vacuous", "the witness has no further entry")
		x.leader.disk.Held = false
		mend()
	})
}

// A voter loses its disk behind a cut link, and gets the log from the witness. The witness may discard those entries
// only if the leader has taken the vote from the lost disk.
func TestScenarioWitnessRelaysToAnEmptyVoter(t *testing.T) {
	for _, leaderNotices := range []bool{false, true} {
		playIn(t, witnessed(2), func(c *Cluster) {
			x := c.cast()
			far := x.others[0]
			mendEntries := c.cut([]int{x.leader.Index}, []int{far.Index}, bulk)
			far.loseDisk(c.first, &episode{})
			if leaderNotices {
				c.elapse(5 * c.swarm.Election)
			}
			mend := c.cutBetween(x.leader, far)
			written := c.commitOne()
			c.elapse(10 * c.swarm.Election)
			c.check(far.Status.Applied >= written, checkers.KeepsOnlyLacking, "nothing is relayed%s", c.summary())
			c.check(x.witness.Status.Droppable >= written == leaderNotices, checkers.KeepsOnlyLacking,
				"the witness may discard up to %d, and the write is %d", x.witness.Status.Droppable, written)
			mend()
			mendEntries()
		})
	}
}

// The full voters commit a write while the witness is down. Then one of them fails, and the witness returns.
func TestScenarioWitnessKeepsNothingFromItsOwnOutage(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		x.witness.crash(true, never)
		written := c.commitOne()
		c.elapse(c.swarm.Election)
		x.others[0].crash(true, never)
		c.elapse(3 * c.swarm.Election)
		x.witness.restartAfter(0)
		c.awaitDroppable(x.witness, written, "a voter that has stored it")
	})
}

// Two of four full voters miss a write. One of them returns after the leader has failed and the witness has restarted.
// Three full voters then have the write, but only two can say so.
func TestScenarioWitnessDoesNotAddUpOutagesAmongFive(t *testing.T) {
	playIn(t, witnessed(4), func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		x.others[1].crash(true, never)
		written := c.commitOne()
		c.elapse(3 * c.swarm.Election)
		x.leader.crash(true, never)
		x.witness.crash(true, 0)
		x.others[0].restartAfter(0)
		c.awaitService()
		c.awaitDroppable(x.witness, written, "voters that have stored it")
	})
}
