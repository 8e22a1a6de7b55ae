package core

import "time"

// Requests to the leader are pipelined: see [forward.AfterPause].

// notDue is the time of something that waits for an input, and not for the clock.
const notDue = never

// repeatTime returns when a request to the leader that is sent now counts as overdue.
func (c *Core) repeatTime() time.Duration { return c.now + c.times.repeat + c.timerSlack() }

// requestDeadline returns when the next request is to be sent or repeated. One that follows no
// other needs no timer: it leaves with the next output.
func (c *Core) requestDeadline() time.Duration {
	at := min(c.reads.byQuorum.deadline(), c.reads.byLease.deadline())
	if len(c.reads.inRound) > 0 {
		at = min(at, c.nextRoundAt(), c.sparedUntil())
	}
	if c.forwards.InFlight() > 0 {
		link := c.leaderLink()
		at = min(at, c.forwards.Deadline(&link))
	}
	return at
}
