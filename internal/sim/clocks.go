package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// clocks are what is special about the clocks of one machine. Both run at the same rate.
type clocks struct {
	rate    float64
	sleepAt time.Duration // since when it is suspended; 0: it is not
	ahead   time.Duration // by how much the wall clock is ahead of the right time
	shown   ceiling       // of all that the wall clock has shown

	disturbed bool          // the member's loop has not had a turn since a clock was disturbed
	steadyAt  time.Duration // no clock is disturbed before
}

// awake returns the time during which the machine was not suspended.
func (m *member) awake() time.Duration {
	if m.sleepAt != 0 {
		return m.sleepAt - m.Suspended
	}
	return m.c.now - m.Suspended
}

// endSuspension is for when the machine goes on, or loses power.
func (m *member) endSuspension() {
	if m.sleepAt != 0 {
		m.Suspended += m.c.now - m.sleepAt
		m.sleepAt = 0
	}
}

// mayDisturb reports whether a clock of the member may be disturbed for d now. One disturbance may
// hide another that comes soon after it, and nothing inside a machine could notice that.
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

// setClockOf sets a machine's wall clock forward or back, by hours or hardly at all.
func (c *Cluster) setClockOf(e *episode) {
	m := c.pickMember(e)
	if !m.mayDisturb(0) {
		return
	}
	by := wrongBy(e.more)
	m.ahead += by
	m.note("set clock", uint64(by))
}

// wrongBy maps u in [0, 1) to an error of a wall clock.
func wrongBy(u float64) time.Duration {
	const least, most = float64(time.Millisecond), float64(5 * time.Hour)
	if u < 0.5 {
		return -time.Duration(swarm.Spread(2*u, least, most))
	}
	return time.Duration(swarm.Spread(2*u-1, least, most))
}
