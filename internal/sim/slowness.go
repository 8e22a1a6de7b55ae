package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
)

// slowness is the lasting slowness of a machine's links and state machine. It outlasts restarts. That of the disk is
// storage.Disk.EntryTime.
type slowness struct {
	// linkTime is added to each message from or to the machine, and entryTime to each entry that it applies.
	linkTime, entryTime time.Duration
	// applyWork has the totals of the state machine.
	applyWork speed.Work
}

// speedOptions returns the member's options for surveys.
func (m *member) speedOptions() core.SpeedOptions {
	o := m.c.swarm.Limits.Speed
	if m.c.SlowAfter > 0 {
		o.Patience = time.Duration(m.c.SlowAfter) * m.c.swarm.Election
		o.Work = func() (machine, disk speed.Work) { return m.applyWork, m.disk.Work }
	}
	return o
}
