package raftlog

import (
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// This file tracks the committed entries on their way through the state machine.

// batch is a run of entries that the state machine has been given.
type batch struct {
	last  raft.Index
	bytes int
}

// Dispatched returns the last index that was passed to the state machine.
func (l *Log) Dispatched() raft.Index { return l.dispatched }

// Applied returns Figure 2's lastApplied.
func (l *Log) Applied() raft.Index { return l.applied }

// ApplyingBytes returns the size of the entries that are dispatched, but not applied.
func (l *Log) ApplyingBytes() int { return l.applyingBytes }

// Dispatch records that the entries up to the given index were handed to the state machine.
func (l *Log) Dispatch(now time.Duration, last raft.Index, bytes int) {
	invariant.Check(last > l.dispatched, "no entry is applied twice", uint64(last), uint64(l.dispatched))
	invariant.Check(last <= l.Commit(), "only committed entries are applied", uint64(last), uint64(l.Commit()))
	if l.applied == l.dispatched {
		l.appliedAt = now
	}
	l.dispatched = last
	l.applyingBytes += bytes
	l.applying = append(l.applying, batch{last, bytes})
}

// AppliedTo records that the state machine has applied every entry up to i.
func (l *Log) AppliedTo(now time.Duration, i raft.Index) {
	invariant.Check(i >= l.applied, "the applied index never falls", uint64(i), uint64(l.applied))
	invariant.Check(i <= l.dispatched, "only entries that were handed out are applied",
		uint64(i), uint64(l.dispatched))
	if i > l.applied {
		l.appliedAt = now
	}
	l.applied = i
	done := 0
	for done < len(l.applying) && l.applying[done].last <= i {
		l.applyingBytes -= l.applying[done].bytes
		done++
	}
	l.applying = append(l.applying[:0], l.applying[done:]...)
}
