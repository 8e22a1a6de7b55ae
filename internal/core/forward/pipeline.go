// Package forward takes commands from a follower to its leader, in numbered batches, so that each
// is appended at most once and in order. [Sender] is the follower's side, and [Receiver] the
// leader's. Docs: docs/internals/decisions/0002-forwarding.md.
package forward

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
	// MinPause is longer than a round trip in a data center, where larger batches gain more than a
	// second request in flight does.
	MinPause = 2 * time.Millisecond
	// pausesPerTrip is how many requests share a round trip: a caller waits for a sixteenth of one at
	// most.
	pausesPerTrip = 16
	// MaxInFlight bounds the batches, and the requests for a read index, that a follower has in
	// flight. It is part of the protocol: a leader remembers as many replies.
	MaxInFlight = 64

	// notDue is the time of something that waits for an input, and not for the clock.
	notDue = time.Duration(math.MaxInt64)
)

// AfterPause returns when the next request may follow those in flight, which were sent from oldest
// to newest. That span stands for the round trip, so the pauses also grow while a peer is silent.
func AfterPause(oldest, newest time.Duration) time.Duration {
	return newest + max(MinPause, (newest-oldest)/pausesPerTrip)
}
