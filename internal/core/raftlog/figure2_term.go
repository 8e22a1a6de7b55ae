package raftlog

import (
	"github.com/jraft-go/jraft/raft"
)

// This file has the term and the vote (§5.1, §5.2).

// HardState returns the current term and vote, durable or not.
func (l *Log) HardState() raft.HardState { return l.manager.HardState() }

// Term returns Figure 2's currentTerm.
func (l *Log) Term() raft.Term { return l.HardState().Term }

// BeginTerm enters a later term.
func (l *Log) BeginTerm(hard raft.HardState) {
	l.manager.SetHardState(hard)
	l.termSeq = l.Seq()
	// Only the committed entries are known to match the log of the new term's leader (§5.4).
	l.verified = l.Commit()
}

// Vote stores this member's only vote of the current term.
func (l *Log) Vote(id raft.PeerID) { l.manager.SetHardState(raft.HardState{Term: l.Term(), Vote: id}) }

// VoteForLeader stores a vote for the leader of the current term. Until it is on disk, the term does not count as durable.
func (l *Log) VoteForLeader(leader raft.PeerID) {
	l.Vote(leader)
	l.termSeq = l.Seq()
}

// TermSeq returns the sequence number of the disk write that stores the current term.
func (l *Log) TermSeq() uint64 { return l.termSeq }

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
