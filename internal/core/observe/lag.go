package observe

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Lag says how well one index keeps up with another, such as a member's applied index with the
// commit index. It is measured in time, because a number of entries means nothing without the load.
type Lag struct {
	// CaughtUp is set once the trailing index (such as the applied index) has reached a value that the leading index
	// (such as the commit index) had at some measurement.
	CaughtUp bool
	// Behind is a lower bound on how long the trailing index (such as the applied index) takes to reach a value after
	// the leading index (such as the commit index) has reached it.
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

	lapEnd raft.Index
	// lapBegan is when the index began to chase its current target, lapEnd. lapped is how long it took to reach the
	// previous target.
	lapBegan, lapped time.Duration
}

// skip restarts the meter's timers after an idle period, so that the idle time does not count as lag.
func (m *lagMeter) skip(now time.Duration) { m.lapBegan, m.movedAt = now, now }

// note records the current values of the trailing index and of the index that it follows. If the trailing index has
// decreased, its member has restarted, so the measurement starts over.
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
