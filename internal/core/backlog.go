package core

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Entries leave the log only once they are applied, and covered by a snapshot. If the state machine
// hangs, or fails to save, they pile up. In a log that many groups share, one group would then fill
// the disk of all. So there such a member has a bound, beyond which it acts as if its own disk were
// full: it takes no commands, votes, and hands leadership over (room.go).

// backlogLimit returns how many bytes of committed entries may wait for the state machine, or for a
// snapshot that it has begun; 0: any number.
func (c *Core) backlogLimit() int64 {
	if !c.o.BoundsBacklog || c.o.CatchUpBytes <= 0 {
		return 0
	}
	limit := max(c.o.CatchUpBytes, c.o.MaxPendingBytes) // a healthy leader may have that much
	if c.o.CatchUpScales {
		limit = max(limit, c.snapshot.Bytes, c.installing.Meta.Bytes)
	}
	return limit
}

// Unsaved reports whether a snapshot is being taken, or the last attempt has failed.
func (c *Core) Unsaved(now time.Duration, unsaved bool) {
	c.advance(now)
	if !unsaved {
		c.unsavedFrom = 0
	} else if c.unsavedFrom == 0 {
		c.unsavedFrom = c.applied
	}
}

// backlogFrom returns the entry after which the backlog begins.
func (c *Core) backlogFrom() raft.Index {
	if c.unsavedFrom != 0 {
		return c.unsavedFrom
	}
	return c.applied
}

// checkBacklog takes the member's room away when the backlog is beyond its limit, and gives it back
// at half of that.
func (c *Core) checkBacklog() {
	from, commit, limit := c.backlogFrom(), c.box.Commit(), c.backlogLimit()
	if c.room.backlogged {
		limit /= 2
	}
	over := limit > 0 && from < commit && c.tail.Trailing(commit, limit) > from
	if over == c.room.backlogged {
		return
	}
	c.room.backlogged = over
	c.room.setLeft(c.room.reported)
	if over && c.unsavedFrom != 0 && !c.saving {
		c.saveAgain() // no schedule may be set that would repeat the failed one
	}
}

// hangsAtBound reports whether the backlog waits for a state machine that does nothing. A snapshot
// would only empty the log for the next one.
func (c *Core) hangsAtBound() bool {
	return c.room.backlogged && c.applyStalled(c.times.applyStall)
}

// Backlogged reports whether the log takes no commands because of that bound.
func (c *Core) Backlogged() bool { return c.room.backlogged }
