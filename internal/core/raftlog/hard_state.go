package raftlog

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Term returns Figure 2's currentTerm.
func (l *Log) Term() raft.Term { return l.HardState().Term }

// BeginTerm enters a later term.
func (l *Log) BeginTerm(hard raft.HardState) {
	l.SetHardState(hard)
	l.termSeq = l.Seq()
	// Only the committed entries are known to match the log of the new term's leader (§5.4).
	l.verified = l.Commit()
}

// TermSeq returns the sequence number of the disk write that stores the current term.
func (l *Log) TermSeq() uint64 { return l.termSeq }

// VoteForLeader stores a vote for the leader of the current term. Until it is on disk, the term does not count as durable.
func (l *Log) VoteForLeader(leader raft.PeerID) {
	l.SetHardState(raft.HardState{Term: l.Term(), Vote: leader})
	l.termSeq = l.Seq()
}

// TermDurable reports whether this member would be in the current term after a crash.
func (l *Log) TermDurable() bool { return l.termSeq <= l.WrittenSeq() }

// DurableInTerm returns the index up to which the current leader may rely on this log being durable. It is 0 until
// the term itself is durable, because after a crash this member could be back in an earlier term, and let that term's
// leader truncate the log.
func (l *Log) DurableInTerm() raft.Index {
	if !l.TermDurable() {
		return 0
	}
	return l.Durable()
}

// Incarnation returns the random ID of this member's data directory.
func (l *Log) Incarnation() uint64 { return l.HardState().Incarnation }

// Renew gives this member's data directory another ID.
func (l *Log) Renew(incarnation uint64) {
	l.SetIncarnation(incarnation)
	l.renewedSeq = l.Seq()
}

// IncarnationDurable reports whether the ID of this member's data directory is on disk. Replies must not carry a new ID
// earlier: a crash would bring back the old ID, under which the member must no longer vote.
func (l *Log) IncarnationDurable() bool { return l.renewedSeq <= l.WrittenSeq() }

// GivenUp reports whether this member has stopped for good, because a forced recovery excluded it.
func (l *Log) GivenUp() bool { return l.Incarnation() == message.GivenUpIncarnation }

// LostAcknowledged reports whether this member's log lacks an entry that it acknowledged earlier.
func (l *Log) LostAcknowledged(acked message.Acked) bool {
	last := acked.Last
	term, known := l.TermAt(last.Index)
	return message.SameDataDir(l.Incarnation(), acked.Incarnation) &&
		(last.Index > l.Last().Index || (known && last.Term != 0 && last.Term != term))
}
