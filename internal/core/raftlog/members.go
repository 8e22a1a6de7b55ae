package raftlog

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file answers the questions of the core's extensions about the members of the group.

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
