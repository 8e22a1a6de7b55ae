package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file checks I85: if each survivor is recovered, the longest log of those that run wins, and a survivor that starts
// after the recovered group has committed never wins. It judges each election by the winner's disk.

const longestWins = "I85 the longest recovered log wins"

// noticeTime is how long a survivor must have reached the others to count as running. A member that was cut off is heard
// only at its next request for pre-votes.
const noticeTime = 2*election + heartbeat

// checkElected checks a member that has just become the leader.
func (w *world) checkElected(m *machine) {
	r := w.recoveries
	if r == nil {
		return
	}
	log := m.disk.commands()
	for command := range w.acked {
		w.check(slices.Contains(log, command), longestWins, "m%d leads without the writes since the recovery", m.index)
	}
	if r.winner != nil {
		return
	}
	r.winner, r.inherited = m, log
	own := r.survivor(m)
	w.check(own != nil, longestWins, "m%d leads, and has no data", m.index)
	best := own
	for _, s := range r.survivors {
		switch {
		case s.joinedAt == 0:
		case s.last.Less(own.last):
			w.count("a shorter log loses")
		case w.Now()-s.joinedAt < noticeTime:
		case best.last.Less(s.last):
			best = s
		}
	}
	w.check(best == own, longestWins,
		"m%d leads with a log up to %v, and m%d runs with a log up to %v", m.index, own.last, best.index, best.last)
}

// precedesRecoveries reports whether a command is from before the recoveries. Survivors may disagree on such commands.
func (w *world) precedesRecoveries(command uint64) bool {
	return w.recoveries != nil && command <= w.recoveries.lastOldCommand
}

// commands returns the commands of the snapshot, and those of the log after it.
func (d *disk) commands() []uint64 {
	all := slices.Clone(d.snapshot.commands)
	for i := range d.entries {
		if e := &d.entries[i]; e.Kind == raft.EntryCommand && e.Index > d.snapshot.Last.Index {
			all = append(all, commandOf(e))
		}
	}
	return all
}
