package observe

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Lag says how well one index keeps up with another, such as a member's applied index with the
// commit index. It is measured in time, because a number of entries means nothing without the load.
type Lag struct {
	// CaughtUp is set once the trailing index has reached a value that its goal had at some earlier measurement.
	CaughtUp bool
	// Behind is a lower bound on the time between the goal reaching a value and the trailing index reaching that
	// value.
	Behind time.Duration
	// Stalled is how long the index has been behind without advancing.
	Stalled time.Duration
}

// lagMeter measures the [Lag] of an index behind a moving goal, in laps. A lap ends when the index reaches the value
// that the goal had when the lap began. So an index that follows the goal closely has a small lag, even if it never
// equals the goal.
type lagMeter struct {
	Lag
	begun       bool
	index, goal raft.Index // the values at the last measurement
	movedAt     time.Duration

	lapEnd           raft.Index
	lapBegan, lapped time.Duration // lapped is the duration of the last lap
}

// skip leaves out the time since the last measurement, in which there was nothing to do.
func (m *lagMeter) skip(now time.Duration) { m.lapBegan, m.movedAt = now, now }

// note takes a measurement. An index that falls belongs to a member that has restarted, and has to
// catch up again.
func (m *lagMeter) note(now time.Duration, index, goal raft.Index) {
	if !m.begun || index < m.index {
		*m = lagMeter{begun: true, lapEnd: goal, lapBegan: now}
	}
	if index > m.index || m.index >= m.goal {
		m.movedAt = now
	}
	m.index, m.goal = index, goal
	if index >= min(m.lapEnd, goal) {
		m.CaughtUp, m.lapped = true, now-m.lapBegan
		m.lapEnd, m.lapBegan = goal, now
	}
	if index >= goal {
		m.lapped, m.movedAt = 0, now
	}
	m.Behind, m.Stalled = max(m.lapped, now-m.lapBegan), now-m.movedAt
}
