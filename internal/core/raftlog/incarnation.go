package raftlog

import (
	"github.com/jraft-go/jraft/internal/message"
)

// This file has the ID of the member's data directory. The core's disk_identity.go explains it.

// Incarnation returns the random ID of this member's data directory.
func (l *Log) Incarnation() uint64 { return l.HardState().Incarnation }

// Renew gives this member's data directory another ID.
func (l *Log) Renew(incarnation uint64) {
	l.manager.SetIncarnation(incarnation)
	l.renewedSeq = l.Seq()
}

// IncarnationDurable reports whether the ID of this member's data directory is on disk. Replies must not carry a new ID
// earlier: a crash would bring back the old ID, under which the member must no longer vote.
func (l *Log) IncarnationDurable() bool { return l.renewedSeq <= l.WrittenSeq() }

// LostAcknowledged reports whether this member's log lacks an entry that it acknowledged earlier.
func (l *Log) LostAcknowledged(acked message.Acked) bool {
	last := acked.Last
	term, known := l.TermAt(last.Index)
	return message.SameDataDir(l.Incarnation(), acked.Incarnation) &&
		(last.Index > l.Last().Index || (known && last.Term != 0 && last.Term != term))
}
