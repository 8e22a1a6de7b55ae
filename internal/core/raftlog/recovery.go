package raftlog

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file serves forced recoveries. The core's forced_recovery.go and roster/surviving_writes.go explain them.

// GiveUp stores that a forced recovery has excluded this member.
func (l *Log) GiveUp() { l.manager.SetIncarnation(message.GivenUpIncarnation) }

// GivenUp reports whether this member has stopped for good, because a forced recovery excluded it.
func (l *Log) GivenUp() bool { return l.Incarnation() == message.GivenUpIncarnation }

// LastLed returns the last entry, not counting the forced recoveries at the end of the log that have found no leader. The
// high term of such an entry says nothing about the entries before it.
func (l *Log) LastLed() raft.LogID { return LastLed(l.manager) }

// LastLed is [Log.LastLed] for the log of a member that does not run.
func LastLed(log *logmanager.LogManager) raft.LogID {
	last := log.Last()
	for {
		conf := log.ConfigurationAt(last.Index)
		term, known := log.TermAt(last.Index - 1)
		if conf.Index != last.Index || conf.Founded() || !known {
			return last
		}
		last = raft.LogID{Term: term, Index: last.Index - 1}
	}
}

// EndsWithRecovery reports whether the last entry is that of a forced recovery.
func (l *Log) EndsWithRecovery() bool {
	conf, last := l.Configuration(), l.Last()
	if conf.Founded() || conf.Recovery == last {
		return !conf.Founded() && last.Index != 0
	}
	// Another library's formats have no field for a recovery. An import also has no leader, but raises the term by only 1.
	led := l.LastLed()
	return last.Term > led.Term+1 && l.ConfigurationAt(led.Index).Founded()
}

// LedUnder returns the forced recovery under which the log's last leader was elected, or zero if there was none.
func (l *Log) LedUnder() raft.LogID { return l.ConfigurationAt(l.LastLed().Index).Recovery }

// ContradictsCommitted reports whether this member has committed another entry at id's index. A term of 0 is unknown.
func (l *Log) ContradictsCommitted(id raft.LogID) bool {
	if id.Term == 0 || id.Index > l.Commit() {
		return false
	}
	if term, ok := l.TermAt(id.Index); ok {
		return term != id.Term
	}
	// The entry is compacted, but terms never decrease along a log.
	return id.Term > l.LastCompacted().Term
}

// ContradictsReadIndex reports whether the leader's read index i conflicts with this member's committed log. The entry
// at a read index is always from the current term. An earlier term there means that this member has diverged, by
// missing a forced recovery of the group.
func (l *Log) ContradictsReadIndex(i raft.Index) bool {
	return i <= l.Commit() && l.Last().Term < l.Term()
}
