package observe

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Lag says how far one index trails another, such as the applied index behind the commit index. It is measured in time,
// because a count of entries would depend on the write rate.
type Lag struct {
	// CaughtUp is true once the trailing index (such as applied) has reached a value sampled from the leading index
	// (such as committed).
	CaughtUp bool
	// Behind is a lower bound on the delay, such as the time from committing an entry to applying it.
	Behind time.Duration
	// Stalled is how long the measured index (such as the applied index) has stood still although it is behind.
	Stalled time.Duration
}

// lagMeter measures the [Lag] of one index behind another. It repeatedly samples the leading index, and times how long
// the trailing index takes to reach the sample. So a close follower has a small lag, even if it never draws level.
type lagMeter struct {
	Lag
	begun bool
	// index and goal are the last values passed to note, for example an applied index and the commit index.
	index, goal raft.Index
	movedAt     time.Duration

	lapEnd raft.Index
	// lapBegan is when the leading index was last sampled. lapped is how long the trailing index took to reach the
	// sample before that.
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
