package transport

import (
	"errors"

	"github.com/jraft-go/jraft/raft"
)

// maxKnownSenders bounds the ids of senders that a [Registry] remembers.
const maxKnownSenders = 4096

// encodedIDs holds the raw cluster, group, sender and receiver IDs of a received message, before validation.
type encodedIDs struct{ cluster, group, from, to []byte }

// copyTo validates the ids and stores them in m. They share one string, so that only one allocation is needed.
func (ids *encodedIDs) copyTo(m *raft.Message, forAnybody bool) error {
	all := string(ids.cluster) + string(ids.group) + string(ids.from) + string(ids.to)
	next := func(id []byte) (s string) {
		s, all = all[:len(id)], all[len(id):]
		return s
	}
	m.Cluster, m.Group = next(ids.cluster), raft.GroupID(next(ids.group))
	m.From, m.To = raft.PeerID(next(ids.from)), raft.PeerID(next(ids.to))
	err := errors.Join(raft.ValidateCluster(m.Cluster), m.Group.Validate(), m.From.Validate())
	if m.To != "" || !forAnybody {
		err = errors.Join(err, m.To.Validate())
	}
	return err
}

// Decode is like the function [Decode], but cheaper: a message for a registered member shares its id strings with
// earlier messages, so they are neither allocated nor validated again.
func (r *Registry) Decode(b []byte) (raft.Message, error) { return decode(b, r) }

// lookUp sets m's cluster, group, sender and receiver to interned strings, which avoids allocations. It returns false
// if the receiver is not registered, the sender's ID is invalid, or r is nil.
func (r *Registry) lookUp(ids *encodedIDs, m *raft.Message) bool {
	if r == nil {
		return false
	}
	r.mu.RLock()
	reg, from := r.members[raft.GroupID(ids.group)], r.senders[raft.PeerID(ids.from)]
	r.mu.RUnlock()
	if reg == nil || reg.member.Cluster != string(ids.cluster) ||
		reg.member.ID != raft.PeerID(ids.to) {
		return false
	}
	if from == "" {
		from = raft.PeerID(ids.from)
		if from.Validate() != nil {
			return false
		}
		r.addSender(from)
	}
	m.Cluster, m.Group, m.From, m.To = reg.member.Cluster, reg.member.Group, from, reg.member.ID
	return true
}

func (r *Registry) addSender(id raft.PeerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.senders == nil || len(r.senders) >= maxKnownSenders {
		r.senders = make(map[raft.PeerID]raft.PeerID)
	}
	r.senders[id] = id
}
