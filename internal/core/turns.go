package core

import "time"

// Members that campaign at the same moment split the vote, and the best one should win. These are
// the waits that put them in the order of their merit.

// jitter draws a time below d.
func (c *Core) jitter(d time.Duration) time.Duration {
	return time.Duration(c.rand.Int64N(int64(max(d, 1))))
}

// drawTimeout draws a time between one and two election timeouts (§5.2).
func (c *Core) drawTimeout() time.Duration {
	timeout := c.o.ElectionTimeout + c.timerSlack()
	if c.leaderless.removed || c.leader == "" && (c.hosted.cutOff || c.leftOut()) {
		timeout = c.times.removedPause
	}
	return timeout + c.jitter(timeout)
}

// firstElectionDelay returns how long a member waits after its start before it asks for pre-votes:
// hardly at all, so that a group that was down elects a leader as soon as a majority is up. If
// there is a leader, the others refuse.
func (c *Core) firstElectionDelay() time.Duration {
	switch {
	case c.alone():
		return c.loneFounderWait()
	case c.o.Foreign:
		return c.drawTimeout()
	case c.o.Links != nil:
		return c.electionDelay()
	}
	return c.jitter(c.times.slot)
}

// electionDelay returns how long this member lets others ask first when all have a reason at the
// same moment. It is never 0.
func (c *Core) electionDelay() time.Duration {
	wait := 1 + c.jitter(c.times.slot/4)
	for _, p := range c.configuration().Voters {
		if p.ID != c.leader && c.ranking().precedes(p.ID, c.o.ID) {
			wait += c.slotLength()
		}
	}
	return wait
}

// allSlots returns the time in which every voter has its turn.
func (c *Core) allSlots() time.Duration {
	return time.Duration(max(len(c.configuration().Voters), 1)) * c.slotLength()
}

func (c *Core) slotLength() time.Duration { return c.times.slot + c.timerSlack()/2 }

// priorityDelay returns how long a member without a leader leaves elections to better ones: an
// election timeout for each priority above its own. A member with a handicap comes after all
// priorities, and so does one that has just failed as the leader: its log is the longest, so it
// would win.
func (c *Core) priorityDelay() time.Duration {
	line := c.ranking()
	own := line.merit(c.o.ID)
	if !c.alone() && !c.mustStandIn() {
		own.fitness = c.fitness()
	}
	n := line.rank(own)
	if c.leaderless.wasBlocked {
		n = max(n+1, line.lastRank())
	}
	return time.Duration(n) * c.o.ElectionTimeout
}
