package raftlog

import (
	"slices"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file answers questions about the configurations in the log (§6).

// Founded reports whether the current configuration has had a leader. It is false for a configuration that comes from
// the initial peer list, an import or a forced recovery. The next election is then a bootstrap election.
func (l *Log) Founded() bool { return l.Configuration().Founded() }

// Portable reports whether the group keeps its data in the format of another Raft library.
func (l *Log) Portable() bool { return l.Configuration().Life == message.PortableLife }

// HasVotingWitness reports whether one of the voters is a witness.
func (l *Log) HasVotingWitness() bool {
	return slices.ContainsFunc(l.Configuration().Voters, func(p raft.Peer) bool { return p.Priority == raft.Witness })
}

// ConfigurationID returns the term and index of the newest configuration entry. Every leader begins its term by
// appending a configuration, so that entry always has the same term as the log's last entry.
func (l *Log) ConfigurationID() raft.LogID {
	return raft.LogID{Term: l.Last().Term, Index: l.Configuration().Index}
}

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

// NewestConfiguration returns this member's newest configuration that satisfies has, or nil.
func (l *Log) NewestConfiguration(has func(*raft.Configuration) bool) *raft.Configuration {
	for k := l.Configuration(); k.Index > 0; k = l.ConfigurationAt(k.Index - 1) {
		if has(k) {
			return k
		}
	}
	return nil
}

// EverVoter reports whether id is a voter in any configuration that this member still stores.
func (l *Log) EverVoter(id raft.PeerID) bool {
	return l.NewestConfiguration(func(k *raft.Configuration) bool { return k.IsVoter(id) }) != nil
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

// KnowsConfiguration returns false if this member's latest configuration may have been lost with a damaged snapshot.
func (l *Log) KnowsConfiguration() bool { return !l.IsLost(l.Configuration()) }

// IsLost reports whether conf only stands in for a configuration that was lost with a damaged snapshot.
func (l *Log) IsLost(conf *raft.Configuration) bool {
	return l.baseLost && l.LacksState() && conf.Index < l.First()
}

// Relearn replaces the lost configuration at the start of the log.
func (l *Log) Relearn(conf raft.Configuration) {
	l.SetConfiguration(conf)
	l.baseLost = false
}
