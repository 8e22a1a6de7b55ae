package raftlog

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// This file answers questions about the configurations in the log (§6).

// Configuration returns the newest configuration, which is in effect whether or not it is committed. The result must not
// be modified, and is valid until the entries change.
func (l *Log) Configuration() *raft.Configuration { return l.manager.Configuration() }

// ConfigurationAt returns the configuration in effect at index i. The result must not be modified.
func (l *Log) ConfigurationAt(i raft.Index) *raft.Configuration { return l.manager.ConfigurationAt(i) }

// PreviousConfiguration returns the configuration before an uncommitted membership change. Without such a change, the
// result has the current members.
func (l *Log) PreviousConfiguration() *raft.Configuration {
	conf := l.Configuration()
	was := conf
	for was.Index > l.Commit() && was.SameMembers(conf) {
		// Skip configuration entries that leave the members unchanged, like the one that each new leader appends.
		was = l.ConfigurationAt(was.Index - 1)
	}
	return was
}

// UnchangedSince reports whether every configuration entry from index i onward has the same members. New leaders may
// append such identical entries.
func (l *Log) UnchangedSince(i raft.Index) bool {
	conf := l.Configuration()
	now := conf
	for now.Index > i && now.SameMembers(conf) {
		now = l.ConfigurationAt(now.Index - 1)
	}
	return now.Index == i && now.SameMembers(conf)
}

// HasRemoved reports whether the committed configuration shows that a peer was removed. It returns false if the peer's
// last entry is newer than the last committed one, because the peer may know a newer configuration.
func (l *Log) HasRemoved(id raft.PeerID, last raft.LogID) bool {
	conf, commit := l.Configuration(), l.Commit()
	if _, member := conf.Peer(id); member || conf.Index == 0 || conf.Index > commit || l.LacksState() {
		return false
	}
	term, ok := l.TermAt(commit)
	invariant.Check(ok, "the log has the last committed entry", uint64(commit))
	return !(raft.LogID{Term: term, Index: commit}).Less(last)
}
