// Package clock tracks the time of day for a member: whether its wall clock has jumped, and which timestamp a leader
// writes into entries. Every parameter named now is a monotonic time of that member.
package clock

import "time"

// Wall detects jumps of a member's wall clock relative to its monotonic clock.
//
// A jump means that the wall clock was set, or that the monotonic clock stood still while the machine was suspended. So
// after a jump, times that were measured earlier, such as the end of a lease, can't be trusted.
type Wall struct {
	// offset is how far the wall clock is ahead of the monotonic clock, in nanoseconds. steady is the expected value of
	// offset. A large difference between the two counts as a clock jump.
	offset, steady int64
	steadySince    time.Duration
	// driftedAt is when the expected offset between the wall clock and the monotonic clock was last corrected for
	// drift.
	driftedAt time.Duration

	// shortestTimeout is the shortest election timeout since the start.
	shortestTimeout time.Duration
	// drift is the tolerated clock error, as a fraction of the lease duration.
	drift float64
}

// NewWall returns a Wall that has no clock reading until [Wall.Set] is called.
func NewWall(electionTimeout time.Duration, drift float64) Wall {
	return Wall{shortestTimeout: electionTimeout, drift: drift}
}

// Retime tells the Wall that the election timeout has changed.
func (w *Wall) Retime(electionTimeout time.Duration) {
	w.shortestTimeout = min(w.shortestTimeout, electionTimeout)
}

// Set records what the wall clock shows now, and reports whether it has jumped.
func (w *Wall) Set(now time.Duration, shown time.Time) (jumped bool) {
	w.offset = shown.UnixNano() - int64(now)
	if w.steady == 0 {
		w.steady = w.offset
	}
	if Agree(w.steady, w.offset, w.Tolerance()) {
		w.followDrift(now)
		return false
	}
	w.steady, w.steadySince = w.offset, now
	return true
}

// driftSteps limits the ignored drift between the wall and monotonic clocks to Tolerance/driftSteps per election
// timeout. Faster drift adds up, and eventually counts as a clock jump. The default limit is 1,500 ppm, three times
// NTP's maximum correction. The expected offset between the clocks is adjusted at most once during a lease.
const driftSteps = 16

// followDrift compensates for wall and monotonic clocks that run at slightly different rates. It nudges their expected
// offset toward the measured one, so that slow drift is not mistaken for a clock jump.
func (w *Wall) followDrift(now time.Duration) {
	step, apart := int64(w.Tolerance()/driftSteps), w.offset-w.steady
	if max(apart, -apart) >= step && now-w.driftedAt >= w.shortestTimeout {
		w.steady += min(max(apart, -step), step)
		w.driftedAt = now
	}
}

// Tolerance returns how far the wall clock may deviate from the monotonic clock before a leader's lease counts as lost.
// It does not rise when the election timeout is raised, because the current lease may have been granted under the
// shorter timeout.
func (w *Wall) Tolerance() time.Duration {
	return time.Duration(float64(w.shortestTimeout) * w.drift / 4)
}

// OffsetSinceJump returns how far the wall clock has been ahead of the monotonic clock since its last jump, in
// nanoseconds. It is 0 before the first Set.
func (w *Wall) OffsetSinceJump() int64 { return w.steady }

// LastJump returns the time of the last jump, or 0.
func (w *Wall) LastJump() time.Duration { return w.steadySince }

// Shows returns what the wall clock shows now.
func (w *Wall) Shows(now time.Duration) time.Time { return time.Unix(0, w.offset+int64(now)) }

// Agree reports whether two offsets between the wall clock and the monotonic clock differ by at most tolerance.
func Agree(steady, offset int64, tolerance time.Duration) bool {
	apart := time.Duration(offset - steady)
	return -tolerance <= apart && apart <= tolerance
}
