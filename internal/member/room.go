package member

import (
	"math"
	"time"
)

// This file frees log space when the disk is full. A member with its own log takes a snapshot, and then compacts the
// log. If many groups share one log, they must not all take snapshots at once, because snapshots need space too.
// Instead, the host picks the few members whose old entries prevent the log from shrinking, and asks only them to
// compact (see [Inputs].Shed).

// onDiskFull is called when the log has just run out of space.
func (m *Member[C]) onDiskFull() {
	if !m.sharedLog {
		m.host.MakeRoom()
	}
}

// feedShed handles the host's request to free log space. If the newest snapshot lacks applied entries that should go, it
// starts a new snapshot, and compacts the log again once that snapshot exists. The first compaction must not wait for it,
// because the snapshot may need the space that the compaction frees.
func (m *Member[C]) feedShed(now time.Duration, in *Inputs[C], saved bool) {
	if in.Shed {
		in.ShedTo = math.MaxUint64
	}
	asked := in.ShedTo > 0
	m.shedTo = max(m.shedTo, in.ShedTo)
	in.Shed, in.ShedTo = false, 0
	switch {
	case asked && m.core.Covered() < min(m.applied, m.shedTo):
		m.core.Shed(now, m.shedTo)
		m.shedding = true
		m.host.MakeRoom()
	case asked || (m.shedding && saved):
		m.core.Shed(now, m.shedTo)
		m.shedding, m.shedTo = false, 0
		m.host.MadeRoom(now)
	}
}
