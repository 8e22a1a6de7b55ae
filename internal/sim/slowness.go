package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/engine/gauge"
	"github.com/jraft-go/jraft/raft"
)

// slowness is the lasting slowness of a machine's links and state machine. It outlasts restarts. That of the disk is
// storage.Disk.EntryTime.
type slowness struct {
	// linkTime is added to each message from or to the machine, and entryTime to each entry that it applies.
	linkTime, entryTime time.Duration
	// batchTime is added to each batch that the machine applies.
	batchTime time.Duration
	// loss is the probability that a message from or to the machine is lost, and sent again as by TCP.
	loss float64
	// gauge measures the state machine since the member's start. entries counts the entries that it has applied.
	gauge   *gauge.Machine
	entries raft.Index
}

// retransmission is how long TCP on Linux waits before it sends a lost packet again.
const retransmission = 200 * time.Millisecond

// slowness returns how much longer a message takes because of the machines at the link's ends.
func (l *link) slowness() time.Duration {
	from, to := l.c.members[l.from], l.c.members[l.to]
	d := from.linkTime + to.linkTime
	if loss := from.loss + to.loss; loss > 0 && l.draw.Chance(loss) {
		d += retransmission
	}
	return d
}

// beginBatch measures a batch of entries that takes the time d, and returns that time with the machine's slowness. Call end when the
// batch is applied.
func (m *member) beginBatch(entries int, d time.Duration) (_ time.Duration, end func()) {
	if entries == 0 {
		return d, func() {}
	}
	d += m.batchTime + time.Duration(entries)*m.entryTime
	m.gauge.BeginBatch(m.c.now, m.entries, entries)
	return d, func() {
		m.entries += raft.Index(entries)
		m.gauge.EndBatch(d, m.entries)
	}
}

// speedOptions returns the options for surveys of a member that starts.
func (m *member) speedOptions() core.SpeedOptions {
	m.gauge = new(gauge.Machine)
	m.gauge.Start(func() time.Duration { return m.c.now }, true)
	o := m.c.swarm.Limits.Speed
	if m.c.SlowAfter > 0 {
		o.Patience = time.Duration(m.c.SlowAfter) * m.c.swarm.Election
		o.Work = func() (machine, disk speed.Work) { return m.gauge.Totals(m.c.now, m.entries), m.disk.Work }
	}
	return o
}
