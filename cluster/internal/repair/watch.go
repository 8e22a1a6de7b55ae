package repair

import (
	"maps"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// Pulse is what a process answers at each look. Its cost does not depend on the number of groups.
type Pulse struct {
	Run     uint64 `json:"run,string"`     // differs after each start of the process
	Changes uint64 `json:"changes,string"` // see notice.Keeper.Changes
	// Led: its member of the directory knows a leader. The release 8c3307c8 does not say.
	Led bool `json:"led,omitempty"`
	// Version is that of its program, if HasVersion. The release 8c3307c8 does not say. It is no
	// pointer, because pulses are compared.
	Version    uint32 `json:"version,omitempty"`
	HasVersion bool   `json:"has_version,omitempty"`
}

// Process is a process of the directory, and what the looks have shown of it.
type Process struct {
	ID        raft.PeerID
	Zone      string
	Drained   bool
	NoLeaders bool

	Heard bool // at the last look
	Pulse Pulse
	// For is for how long it has been heard without a restart, or silent. The first look counts 0.
	For time.Duration
	// Away is the time since it was last heard for Watch.SteadyAfter: a process that crashes again and
	// again is as useless as a silent one.
	Away time.Duration
}

// Watch measures for how long processes have been heard or silent. It counts looks instead of
// reading a clock, so time in which the watcher was frozen counts against nobody. Each leader of
// the directory begins with a new Watch.
type Watch struct {
	Interval    time.Duration // between looks, at least
	SteadyAfter time.Duration // see [Policy]

	before map[raft.PeerID]Process
}

// See takes a look, and sets For and Away in each process.
//
// While much is silent, silence does not count: the fault is probably the network's. So when a zone
// returns, its slowest process is not taken for dead.
func (w *Watch) See(processes []Process) {
	partition, now := suspectPartition(processes) != "", map[raft.PeerID]Process{}
	for i := range processes {
		p := &processes[i]
		before, seen := w.before[p.ID]
		p.For, p.Away = 0, 0
		if seen && p.Heard == before.Heard && p.Pulse.Run == before.Pulse.Run {
			p.For = before.For + w.Interval
		}
		if seen && !partition && (before.Away > 0 || !before.Heard) &&
			!(p.Heard && p.For >= w.SteadyAfter) {
			p.Away = before.Away + w.Interval
		}
		now[p.ID] = *p
	}
	w.before = now
}

// Outages has the voters that their groups could not use at the last survey, each with the time of
// the first survey in a row that has shown it.
type Outages map[balance.Voter]time.Duration

// See takes a survey, and returns the voters that have been unusable for some time.
func (o Outages) See(now, limit time.Duration, unusable []balance.Voter) map[balance.Voter]bool {
	before, overdue := maps.Clone(o), map[balance.Voter]bool{}
	clear(o)
	for _, v := range unusable {
		since, known := before[v]
		if !known {
			since = now
		}
		if o[v] = since; now-since >= limit {
			overdue[v] = true
		}
	}
	return overdue
}
