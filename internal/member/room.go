package member

import "time"

// This file frees log space when the disk is full. A member with its own log takes a snapshot, so that it can compact
// the log. If many groups share a log, their members must not all do that at once, because snapshots need space too.
// The host instead picks the few members whose entries keep space from being freed, and asks them to compact by setting
// [Inputs].Shed.

// onDiskFull is called when the log has just run out of space.
func (m *Member[C]) onDiskFull() {
	if !m.sharedLog {
		m.host.MakeRoom()
	}
}

// feedShed handles the host's request to free log space: it takes a snapshot if necessary, and then compacts the log.
func (m *Member[C]) feedShed(now time.Duration, in *Inputs[C], saved bool) {
	asked := in.Shed
	in.Shed = false
	switch {
	case asked && m.core.Covered() < m.applied:
		m.shedding = true
		m.host.MakeRoom()
	case asked || m.shedding && saved:
		m.shedding = false
		m.core.Shed(now)
		m.host.MadeRoom(now)
	}
}
