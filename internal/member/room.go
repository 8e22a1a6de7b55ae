package member

import "time"

// A member with a log of its own takes a snapshot when the disk is full, so that old entries can
// go. On a shared log all members would do that at once, and their snapshots take room, too. There
// the host asks the few whose entries are in the way: see [Inputs].Shed.

// onDiskFull is for when the log has just run out of room.
func (m *Member[C]) onDiskFull() {
	if !m.sharedLog {
		m.host.MakeRoom()
	}
}

// feedShed takes a snapshot if the host has asked for room, and then drops what that covers.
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
