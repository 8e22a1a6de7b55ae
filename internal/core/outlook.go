package core

import "github.com/jraft-go/jraft/replicator"

// Shortcuts says which work the owner can save. The zero value saves none, and is always right.
// Only a steady member says more: that is the state in which a group spends nearly all its life.
//
// News that can wait must still be given to the core first in its next turn, whatever causes that.
type Shortcuts struct {
	Drained      bool // another Take would find nothing, unless the next deadline has come
	WrittenWaits bool // [Core.Written] would cause no output, and bring no deadline forward
	AppliedWaits bool // likewise for [Core.Applied]
}

// maxWaitingBytes is how much may have been applied without the core's knowledge. Until it knows,
// those entries count against the memory that the members of a Host share.
const maxWaitingBytes = 4 << 10

// TakeWithShortcuts is [Core.Take], with an outlook that holds until the next input.
func (c *Core) TakeWithShortcuts(o *Output) (found bool, shortcuts Shortcuts) {
	wasSteady := c.steady() // what ends during a Take, such as a transfer, may have held up more
	found = c.Take(o)
	// A round may begin late in a Take, after the review that it calls for had its chance.
	if !wasSteady || !c.steady() || c.reviewDue() || c.dispatched < c.box.Commit() {
		return found, Shortcuts{}
	}
	return found, Shortcuts{
		Drained: true, WrittenWaits: c.writtenWaits(), AppliedWaits: c.appliedWaits(),
	}
}

// steady reports whether this member does nothing but replicate.
func (c *Core) steady() bool {
	conf := c.configuration()
	if c.leader == "" || conf.Index > c.applied || conf.Joint() || c.installing.From != "" ||
		len(c.waiting.proposals) > 0 || c.room.full() || c.needsReplay() || c.arriving() {
		return false
	}
	l := c.leading
	if l == nil {
		return true
	}
	for _, p := range l.peers {
		if p.State != replicator.Replicate {
			return false
		}
	}
	return l.forwarded.Idle() && c.box.OwnTermCommitted() && !c.busyLeading()
}

// writtenWaits reports whether a leader's own write commits nothing before a follower has replied.
// That reply brings a turn.
func (c *Core) writtenWaits() bool {
	commit := c.box.Commit()
	if c.leading == nil || len(c.configuration().Voters) < 2 || len(c.heldMessages) > 0 ||
		c.tail.Durable() < commit || commit == c.tail.Last().Index {
		return false
	}
	for _, p := range c.leading.peers {
		if p.Match > commit {
			return false
		}
	}
	return true
}

// appliedWaits reports whether nothing waits for the state machine: no announcement of the commit
// index, and no follower that is about to sleep.
func (c *Core) appliedWaits() bool {
	if l := c.leading; l != nil && l.announce.commit != 0 {
		return false
	}
	return !c.support.agreed && c.applyingBytes <= maxWaitingBytes
}
