package observe

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Lag says how well one index keeps up with another, such as a member's applied index with the
// commit index. It is measured in time, because a number of entries means nothing without the load.
type Lag struct {
	// CaughtUp is set once the measured index has reached a target for the first time. For example, the applied index
	// has reached an earlier value of the commit index.
	CaughtUp bool
	// Behind is a lower bound on the lag. For the applied index, for example, the lag is the time from committing an
	// entry to applying it.
	Behind time.Duration
	// Stalled is how long the measured index (such as the applied index) has stood still although it is behind.
	Stalled time.Duration
}

// lagMeter measures the [Lag] of an index behind a moving goal, in laps. A lap ends when the index reaches the value
// that the goal had when the lap began. So an index that follows the goal closely has a small lag, even if it never
// equals the goal.
type lagMeter struct {
	Lag
	begun bool
	// index and goal are the last values passed to note, for example an applied index and the commit index.
	index, goal raft.Index
	movedAt     time.Duration

	lapEnd raft.Index
	// lapBegan is when lapEnd was set as the next value for the measured index to reach. lapped is how long the index
	// took to reach the previous lapEnd.
	lapBegan, lapped time.Duration
}

// skip restarts the meter's timers after an idle period, so that the idle time does not count as lag.
func (m *lagMeter) skip(now time.Duration) { m.lapBegan, m.movedAt = now, now }

// note updates the lag from a new sample of index (such as the applied index) and goal (such as the commit index). If
// index has decreased, the member has restarted, so the measurement starts over.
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
