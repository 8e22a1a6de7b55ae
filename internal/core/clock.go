package core

import "time"

// SetWallClock reports what the wall clock shows at the monotonic time now. The owner calls it
// before the other inputs of a turn.
//
// The monotonic clock may stand still while a machine is suspended, and the wall clock may be set
// at any time. When the two disagree, times that were measured before prove nothing any longer.
func (c *Core) SetWallClock(now time.Duration, wall time.Time) {
	c.advance(now)
	offset := wall.UnixNano() - int64(now)
	c.wallOffset = offset
	if c.steadyOffset == 0 {
		c.steadyOffset = offset
	}
	if ClocksAgree(c.steadyOffset, offset, c.ClockTolerance()) {
		c.followDrift()
		return
	}
	c.steadyOffset, c.steadySince = offset, now
	c.fresh = Fresh{}
	if c.leading != nil {
		c.releaseLease()
	}
}

// driftSteps is over how many election timeouts the two clocks may drift apart by the whole
// tolerance, again and again: by default 1,500 ppm, three times what NTP corrects. One lease sees
// one step at most.
const driftSteps = 16

// followDrift keeps a small difference between the rates of the two clocks from adding up to what
// looks like a jump. Some systems adjust the rate of the wall clock alone.
func (c *Core) followDrift() {
	step, apart := int64(c.ClockTolerance()/driftSteps), c.wallOffset-c.steadyOffset
	if max(apart, -apart) >= step && c.now-c.driftedAt >= c.shortestTimeout {
		c.steadyOffset += min(max(apart, -step), step)
		c.driftedAt = c.now
	}
}

// ClockTolerance is by how much the two clocks may drift apart before a lease counts as lost. It
// never rises, because a lease may rest on promises of an earlier, shorter timeout.
func (c *Core) ClockTolerance() time.Duration {
	return time.Duration(float64(c.shortestTimeout) * c.o.ClockDrift / 4)
}

// ClocksAgree reports whether the monotonic clock and the wall clock have advanced alike since
// their difference was steady.
func ClocksAgree(steady, offset int64, tolerance time.Duration) bool {
	apart := time.Duration(offset - steady)
	return -tolerance <= apart && apart <= tolerance
}

// wallTime returns what the wall clock shows now.
func (c *Core) wallTime() time.Time { return time.Unix(0, c.wallOffset+int64(c.now)) }
