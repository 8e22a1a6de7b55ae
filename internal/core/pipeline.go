package core

import (
	"math"
	"time"
)

// Forwarded batches, rounds of reads and a follower's requests for a read index are pipelined
// alike. If none is in flight, the next one leaves at once. Otherwise it leaves when all are
// answered, or after a pause that is a small part of the round trip. So on a fast link a request
// takes all that came during the last one, and on a slow link nobody waits for another's round
// trip.

const (
	// minPause is longer than a round trip in a data center, where larger batches gain more than a
	// second request in flight does.
	minPause = 2 * time.Millisecond
	// pausesPerTrip is how many requests share a round trip: a caller waits for a sixteenth of one at
	// most.
	pausesPerTrip = 16
	// maxInFlight bounds the batches, and the requests for a read index, that a follower has in
	// flight. It is part of the protocol: a leader remembers as many replies.
	maxInFlight = 64

	// notDue is the time of something that waits for an input, and not for the clock.
	notDue = time.Duration(math.MaxInt64)
)

// afterPause returns when the next request may follow those in flight, which were sent from oldest
// to newest. That span stands for the round trip, so the pauses also grow while a peer is silent.
func afterPause(oldest, newest time.Duration) time.Duration {
	return newest + max(minPause, (newest-oldest)/pausesPerTrip)
}

// repeatTime returns when a request to the leader that is sent now counts as overdue.
func (c *Core) repeatTime() time.Duration { return c.now + c.times.repeat + c.timerSlack() }

// requestDeadline returns when the next request is to be sent or repeated. One that follows no
// other needs no timer: it leaves with the next output.
func (c *Core) requestDeadline() time.Duration {
	at := min(c.reads.byQuorum.deadline(), c.reads.byLease.deadline())
	if len(c.reads.inRound) > 0 {
		at = min(at, c.nextRoundAt(), c.sparedUntil())
	}
	if len(c.forwards.sent) > 0 {
		at = min(at, c.nextBatchAt(), c.forwards.repeatAt)
	}
	return at
}
