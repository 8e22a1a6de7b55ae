package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// clocks describes how one machine's monotonic clock and wall clock deviate from the true time. Both clocks run at the
// same rate.
type clocks struct {
	rate float64
	// sleepAt is when the machine was suspended, or 0 while it runs.
	sleepAt time.Duration
	// ahead is how far the wall clock is ahead of the true time.
	ahead time.Duration
	// shown is an upper bound on the wall clock's readings so far, including those from before the clock was set back.
	shown ceiling

	// disturbed is set if the member has not read its clocks since the last clock fault: a suspension or a jump of the
	// wall clock.
	disturbed bool
	// steadyAt is the earliest time at which the simulator may inject another clock fault on this machine.
	steadyAt time.Duration
}

// awake returns the time during which the machine was not suspended.
func (m *member) awake() time.Duration {
	if m.sleepAt != 0 {
		return m.sleepAt - m.Suspended
	}
	return m.c.now - m.Suspended
}

// endSuspension adds the time that the machine has just spent suspended to m.Suspended. It is called when the machine
// resumes or loses power.
func (m *member) endSuspension() {
	if m.sleepAt != 0 {
		m.Suspended += m.c.now - m.sleepAt
		m.sleepAt = 0
	}
}

// mayDisturb reports whether a clock fault of duration d may be injected on the member now, and if so records it. Clock
// faults are spaced out because two can cancel each other. For example, no program can detect a suspension if the wall
// clock is then set back by the same amount.
func (m *member) mayDisturb(d time.Duration) bool {
	if !m.up() || m.paused ||
		m.c.history.Excuse(checkers.HiddenClockJump, m.disturbed || m.c.now < m.steadyAt) {
		return false
	}
	m.disturbed, m.steadyAt = true, m.c.now+d+2*m.c.swarm.Election
	return true
}

// suspendOne suspends a machine for a while, as a closed laptop is.
func (c *Cluster) suspendOne(e *episode) {
	if m := c.pickMember(e); m.mayDisturb(e.span) {
		m.suspend(e.span)
	}
}

func (m *member) suspend(d time.Duration) {
	m.note("suspend", uint64(d))
	m.sleepAt = m.c.now
	m.pause(d)
}

// setClockOf sets a random machine's wall clock forward or back, by between a millisecond and five hours.
func (c *Cluster) setClockOf(e *episode) {
	m := c.pickMember(e)
	if !m.mayDisturb(0) {
		return
	}
	by := wrongBy(e.more)
	m.ahead += by
	m.note("set clock", uint64(by))
}

// wrongBy maps u in [0, 1) to a wall clock error between a millisecond and five hours, in either direction.
func wrongBy(u float64) time.Duration {
	const least, most = float64(time.Millisecond), float64(5 * time.Hour)
	if u < 0.5 {
		return -time.Duration(swarm.Spread(2*u, least, most))
	}
	return time.Duration(swarm.Spread(2*u-1, least, most))
}
