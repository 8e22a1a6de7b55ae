package repair

import (
	"cmp"
	"maps"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// Pulse is a process's reply to a poll. Its cost does not depend on the number of groups.
type Pulse struct {
	Run     uint64 `json:"run,string"`     // differs after each start of the process
	Changes uint64 `json:"changes,string"` // see notice.Keeper.Changes
	// Led is true if the process knows a leader of the directory group. Release 6 does not send it.
	Led bool `json:"led,omitempty"`
	// Version is the version of the process's program, if HasVersion is set. Release 6 does not send these fields.
	// Version is not a pointer, because pulses are compared with ==.
	Version    uint32 `json:"version,omitempty"`
	HasVersion bool   `json:"has_version,omitempty"`
}

// Process is a process of the cluster, with the results of polling it.
type Process struct {
	ID        raft.PeerID
	Zone      string
	Drained   bool
	NoLeaders bool

	Heard bool // it answered the last poll
	Pulse Pulse
	// For is how long the process has been continuously answering without a restart, or continuously silent. It is 0 at
	// the first poll.
	For time.Duration
	// Away is how long the process has been unreliable. It keeps growing until the process has answered for
	// Watch.SteadyAfter, because a process in a crash loop is as useless as a silent one.
	Away time.Duration

	// restarts counts the new runs of the process since it last answered for Watch.SteadyAfter.
	restarts int
	// recentRestarts counts the new runs of the process since For last reached restartMemory.
	recentRestarts int
	// lastRun is the Run of the last pulse that the process has sent. It is 0 until the first pulse.
	lastRun uint64
}

// loopRestarts is the number of restarts that make a crash loop. An upgrade and its rollback take only two.
const loopRestarts = 3

const (
	// frequentRestarts is the number of recent restarts that cause a warning. Two upgrades and their rollbacks take four.
	frequentRestarts = 5
	// restartMemory is how long a process must stay up, or stay silent, before its restarts are forgotten. It exceeds the
	// five minutes for which Kubernetes delays the restart of a crashing container.
	restartMemory = 15 * time.Minute
)

// loops reports whether the process keeps restarting, and has last started or stopped within the given time.
func (p Process) loops(within time.Duration) bool {
	return p.restarts >= loopRestarts && p.For < within
}

// Watch measures how long processes have been answering or silent. It counts polls instead of reading a clock, so that
// a pause of the watcher itself doesn't count against any process. Each leader of the directory group starts with a new
// Watch.
type Watch struct {
	Interval    time.Duration // minimum time between polls
	SteadyAfter time.Duration // see [Policy]

	before map[raft.PeerID]Process
}

// See records the results of a poll, and sets For and Away in each process.
//
// Away stays 0 while a network partition is suspected. Otherwise, when a zone comes back, the last of its processes to
// answer would be declared dead at once.
func (w *Watch) See(processes []Process) {
	for i := range processes {
		w.countRuns(&processes[i])
	}
	partition, now := suspectPartition(processes, w.SteadyAfter) != "", map[raft.PeerID]Process{}
	for i := range processes {
		p := &processes[i]
		before, seen := w.before[p.ID]
		p.Away = 0
		if p.Heard && p.For >= w.SteadyAfter {
			p.restarts = 0
		} else if seen && !partition && (before.Away > 0 || !before.Heard || before.restarts > 0) {
			p.Away = before.Away + w.Interval
		}
		now[p.ID] = *p
	}
	w.before = now
}

// countRuns sets For, lastRun and the restart counts. A process may restart between two polls, and answer both.
func (w *Watch) countRuns(p *Process) {
	before, seen := w.before[p.ID]
	p.For, p.restarts, p.lastRun = 0, before.restarts, cmp.Or(p.Pulse.Run, before.lastRun)
	p.recentRestarts = before.recentRestarts
	if before.lastRun != 0 && p.lastRun != before.lastRun {
		p.restarts++
		p.recentRestarts++
	}
	if seen && p.Heard == before.Heard && p.Pulse.Run == before.Pulse.Run {
		p.For = before.For + w.Interval
	}
	if p.For >= restartMemory {
		p.recentRestarts = 0
	}
}

// Outages maps each voter that was unusable in the last survey to the time since which it has been unusable.
type Outages map[balance.Voter]time.Duration

// See records the unusable voters of a survey, and returns those that have been unusable for at least limit.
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
