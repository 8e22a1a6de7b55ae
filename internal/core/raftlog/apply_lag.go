package raftlog

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file says whether the state machine lags or stalls. The core's priorities.go uses that to choose a leader.

// AppliedAt returns when the state machine last made progress, or when the idle state machine last got work.
func (l *Log) AppliedAt() time.Duration { return l.appliedAt }

// Progressed records that the state machine works, although it has finished no entry.
func (l *Log) Progressed(now time.Duration) { l.appliedAt = now }

// ApplyStalled reports whether the state machine has had work for d, and made no progress.
func (l *Log) ApplyStalled(now, d time.Duration) bool {
	return l.applied < l.dispatched && now-l.appliedAt >= d
}

// applyTarget tracks the index below which a state machine counts as lagging: the commit index of one to two election
// timeouts ago. At startup the entries' ages are unknown, so the whole stored log is due.
type applyTarget struct {
	// overdue is the index that the state machine should have applied by now, provided that the entry is committed.
	overdue raft.Index
	// next is the index that the state machine should have applied by the time nextAt.
	next   raft.Index
	nextAt time.Duration
}

// AdvanceTarget updates the index that should be applied by now. It runs before each input.
func (l *Log) AdvanceTarget(now, electionTimeout time.Duration) {
	if h := &l.target; now >= h.nextAt {
		h.overdue = min(h.next, l.Last().Index)
		h.next, h.nextAt = max(h.overdue, l.Commit()), now+electionTimeout
	}
}

// Replays reports whether a state machine with the given applied index lags by more than one to two election timeouts.
// Lag is measured in time, because the cost of applying an entry is unknown.
func (l *Log) Replays(applied raft.Index) bool {
	return applied < min(l.target.overdue, l.Commit())
}

// NeedsReplay reports whether this member's state machine is far behind its log. It works even at startup, when the
// commit index is unknown. Entry 1 is never a command, so it counts as applied.
func (l *Log) NeedsReplay() bool { return max(l.applied, 1) < l.target.overdue }
