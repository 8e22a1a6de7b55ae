package member

import "time"

// A member with its own log takes a snapshot when the disk is full, so that it can compact the log. On a shared log all
// members would do that at once, and their snapshots need space too. So there the host picks the few members whose
// entries keep space from being freed, and sets [Inputs].Shed for them.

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
