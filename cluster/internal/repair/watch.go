package repair

import (
	"cmp"
	"maps"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// Pulse is a process's reply to a liveness poll. It is cheap however many groups the process runs.
type Pulse struct {
	Run uint64 `json:"run,string"` // differs after each start of the process
	// Changes is a counter that rises whenever one of the process's replicas starts, stops or has an event; see
	// notice.Keeper.Changes.
	Changes uint64 `json:"changes,string"`
	// Led is true if the process knows who leads the directory group.
	Led bool `json:"led,omitempty"`
	// Version is the application's version on the process.
	Version uint32 `json:"version,omitempty"`
	// Full is true if the process's disk has been full, and still has little room; see room.Keeper.IsFull.
	Full bool `json:"full,omitempty"`
}

// Process is a process of the cluster, with the results of polling it.
type Process struct {
	ID        raft.PeerID
	Zone      string
	Drained   bool
	NoLeaders bool
	// IsVacant is true if the process is silent, and the directory lists no replica on it.
	IsVacant bool

	// Heard is true if the process answered the last poll.
	Heard bool
	Pulse Pulse
	// For is how long the process has been continuously answering without a restart, or continuously silent. It is 0 at
	// the first poll.
	For time.Duration
	// Away is how long the process has been silent or restarting. It is reset only after Watch.SteadyAfter of
	// uninterrupted answers, so that a crash loop counts as one long outage.
	Away time.Duration

	// restarts counts the process's recent restarts. It is reset once the process has answered continuously for the
	// duration Watch.SteadyAfter.
	restarts int
	// recentRestarts counts the new runs of the process since For last reached restartMemory.
	recentRestarts int
	// lastRun is the Run of the last pulse that the process has sent. It is 0 until the first pulse.
	lastRun uint64
	// wasDead is true if the process has not answered since it was away for Watch.DeadAfter. It is also true if the process
	// has never answered this Watch, because an earlier leader may have found it dead.
	wasDead bool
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

// Watch measures how long each process has been answering or silent. It counts polls instead of reading a clock, so
// that a local stall does not make the others look dead. The measurements start over after a leader change.
type Watch struct {
	Interval time.Duration // minimum time between polls
	// SteadyAfter is how long a process must answer without interruption to count as reliable again.
	SteadyAfter time.Duration
	// DeadAfter is that of the [Policy].
	DeadAfter time.Duration

	before map[raft.PeerID]Process
}

// See records a poll's results, and updates how long each process has been up or down.
//
// The downtime (Process.Away) stays 0 while a network partition is suspected. Otherwise the last process to reconnect
// after the partition would be declared dead at once.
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
	p.wasDead = !p.Heard && (!seen || before.wasDead || before.Away >= w.DeadAfter)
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

// Outages maps each voter that is currently down or broken to the time when it was first seen in that state.
type Outages map[balance.Voter]time.Duration

// See updates o to contain exactly the unusable voters. It returns the voters whose outage has reached the time limit.
func (o Outages) See(now, limit time.Duration, unusable []balance.Voter) map[balance.Voter]bool {
	before, overdue := maps.Clone(o), map[balance.Voter]bool{}
	clear(o)
	for _, v := range unusable {
		since, known := before[v]
		if !known {
			since = now
		}
		o[v] = since
		if now-since >= limit {
			overdue[v] = true
		}
	}
	return overdue
}
