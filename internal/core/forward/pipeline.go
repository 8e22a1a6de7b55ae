// Package forward takes commands from a follower to its leader, in numbered batches, so that each
// is appended at most once and in order. [Sender] is the follower's side, and [Receiver] the
// leader's. Docs: docs/internals/decisions/0002-forwarding.md.
package forward

import (
	"math"
	"time"
)

// Forwarded batches, heartbeat rounds for reads, and read index requests are all pipelined in the same way. If none
// is in flight, the next is sent at once. Otherwise it is sent when all are answered, or after a pause that is a
// small fraction of the round trip. So on a fast link a request batches everything that arrived during the previous
// one, and on a slow link no caller waits for another's round trip.

const (
	// MinPause is the shortest pause between two pipelined requests. It is longer than a round trip in a data center,
	// because on such a network larger batches gain more than a second request in flight.
	MinPause = 2 * time.Millisecond
	// pausesPerTrip is how many pipelined requests may be sent per round trip. So a request is delayed by at most a
	// sixteenth of a round trip, or by MinPause if that is longer.
	pausesPerTrip = 16
	// MaxInFlight limits how many batches a follower has in flight, and how many read index requests. It is part of
	// the protocol, because a leader remembers the replies to that many batches.
	MaxInFlight = 64

	// notDue is the deadline of an action that waits for an input instead of a timer.
	notDue = time.Duration(math.MaxInt64)
)

// AfterPause returns when the next pipelined request may be sent. oldest and newest are the send times of the first and
// last unanswered requests. The pause is a fraction of the time between them, which is normally about one round trip.
// So the pause grows while the peer does not answer.
func AfterPause(oldest, newest time.Duration) time.Duration {
	return newest + max(MinPause, (newest-oldest)/pausesPerTrip)
}
