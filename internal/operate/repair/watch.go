package repair

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Pulse is what a process answers at each look. Its cost does not depend on the number of groups.
type Pulse struct {
	Run     uint64 `json:"run,string"`     // differs after each start of the process
	Changes uint64 `json:"changes,string"` // see notice.Keeper.Changes
	// Led: its member of the directory knows a leader. The release 8c3307c8 does not say.
	Led bool `json:"led,omitempty"`
}

// Process is a process of the directory, and what the looks have shown of it.
type Process struct {
	ID      raft.PeerID
	Zone    string
	Drained bool

	Heard bool // at the last look
	Pulse Pulse
	// For is for how long it has been heard without a restart, or silent. The first look counts 0.
	For time.Duration
}

// Watch measures for how long processes have been heard or silent. It counts looks instead of
// reading a clock, so time in which the watcher was frozen counts against nobody. Each leader of
// the directory begins with a new Watch.
type Watch struct {
	Interval time.Duration // between looks, at least

	before map[raft.PeerID]Process
}

// See takes a look, and sets For in each process.
//
// While much is silent, silence does not count: the fault is probably the network's. So when a zone
// returns, its slowest process is not taken for dead.
func (w *Watch) See(processes []Process) {
	blind, now := blindness(processes) != "", map[raft.PeerID]Process{}
	for i := range processes {
		p := &processes[i]
		before, seen := w.before[p.ID]
		p.For = 0
		if seen && p.Heard == before.Heard && p.Pulse.Run == before.Pulse.Run && (p.Heard || !blind) {
			p.For = before.For + w.Interval
		}
		now[p.ID] = *p
	}
	w.before = now
}
