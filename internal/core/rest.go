package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// A group in a Host should cost by the write, not by the second. Once every entry is acknowledged,
// a round repairs nothing: it only asks how far the followers have applied, and offers sleep. So
// the leader rests, which means that it puts that round off until several writes share its cost.
//
// Followers are not told, and need not be. They go by the beat, and the longest rest ends before a
// follower of any release would ask for a heartbeat.

// writesPerRound is how many writes a resting leader expects between two rounds. A group with more
// than about eight writes in an election timeout never rests longer than times.relaxed.
const writesPerRound = 4

// rest is what a leader in a Host keeps for that.
type rest struct {
	pause  time.Duration // before the last commit
	pauses peak          // of those that were short enough to be worth waiting for
	until  time.Duration // when the next round is due if nothing else needs one
	active bool          // nothing else did at the end of the last turn

	// The commit index at the last regular round, and at the one before. A member that keeps up has
	// applied the older one.
	told, owed raft.Index
}

// notePause is called when the commit index rises, with the time since it last did.
func (c *Core) notePause(pause time.Duration) {
	if c.o.Links == nil {
		return
	}
	r := &c.leading.rest
	r.pause, r.pauses.halfLife = pause, 2*c.times.rest
	if pause < c.times.rest {
		r.pauses.note(c.now, pause)
	}
}

// restInterval returns the time between the rounds of a resting leader. It is shortest for a group
// that is very busy, and after a lone write: nothing is gained by waiting for the next one.
func (c *Core) restInterval() time.Duration {
	return max(min(writesPerRound*c.leading.rest.pauses.at(c.now), c.times.rest), c.times.relaxed)
}

// planRest is called with each regular round, and when this leader wakes. The rests of all groups
// end at the same few moments, so that their heartbeats share packets and threads wake up less.
func (c *Core) planRest() {
	end := c.now + c.restInterval() + min(c.hosted.lag, c.o.ElectionTimeout)
	c.leading.rest.until = end.Truncate(c.o.HeartbeatInterval)
}

// noteRound is called when a regular round has begun.
func (c *Core) noteRound() {
	r := &c.leading.rest
	r.owed, r.told = r.told, c.box.Commit()
	c.planRest()
}

// mayRest reports whether nothing waits for the next round.
func (c *Core) mayRest() bool {
	l, last := c.leading, c.tail.Last().Index
	needsRound := func(p *follower) bool {
		b := &p.support
		if b.absent {
			return !c.o.Links.To(p.ID).Down() // it may be back
		}
		return !b.live || !b.settled || b.askedAt != 0 || p.Match < last || p.Applied < l.rest.owed ||
			p.State != replicator.Replicate || p.DiskFull || c.voteStatus(p.ID).suspended()
	}
	return !c.o.LeaseReads && l.sleep.offered == 0 && c.box.Commit() == last &&
		c.applied >= l.rest.owed && c.pendingReads() == 0 && !slices.ContainsFunc(l.peers, needsRound) &&
		c.relaxed() && !c.needsRounds() && !c.groupNeedsRounds() && c.liveQuorum()
}

// restedSince reports whether this leader has left out rounds since a follower's last reply. The
// follower kept up then, and the applied index in that reply says nothing about the present.
func (c *Core) restedSince(p *follower) bool {
	return c.o.Links != nil && c.leading.sleep.sleptAt >= p.support.repliedAt
}
