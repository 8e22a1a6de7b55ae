// Package forward takes commands from a follower to its leader, in numbered batches, so that each
// is appended at most once and in order. [Sender] is the follower's side, and [Receiver] the
// leader's. Docs: docs/internals/decisions/0002-forwarding.md.
package forward

import (
	"math"
	"time"
)

// These constants control the pipelining of forwarded commands, read index requests, and heartbeats for reads. The next
// request is sent once all earlier ones are answered, or after a short pause, whichever comes first. This yields large
// batches on a fast link, and avoids waiting an extra round trip on a slow link.

const (
	// MinPause is the shortest pause between two pipelined requests. It exceeds a data center's round trip time,
	// because batching works better than pipelining there.
	MinPause = 2 * time.Millisecond
	// pausesPerTrip is how many pipelined requests may be sent per round trip. So a request is delayed by at most a
	// sixteenth of a round trip, or by MinPause if that is longer.
	pausesPerTrip = 16
	// MaxInFlight limits a follower's unanswered command batches and, separately, its read index requests. It is part
	// of the protocol, because a leader remembers its replies to that many batches.
	MaxInFlight = 64

	// notDue is the deadline of an action that waits for an input instead of a timer.
	notDue = time.Duration(math.MaxInt64)
)

// AfterPause returns when the next pipelined request may be sent. The arguments are the send times of the oldest and
// newest unanswered requests. The pause is proportional to their difference, so it grows while the peer does not
// answer.
func AfterPause(oldest, newest time.Duration) time.Duration {
	return newest + max(MinPause, (newest-oldest)/pausesPerTrip)
}
