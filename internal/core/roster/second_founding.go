package roster

import (
	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/raft"
)

// This file handles a member that tries to bootstrap a group that already exists.

// FirstPeersOnly is the last entry of a log that contains only the initial peer list.
var FirstPeersOnly = raft.LogID{Index: 1}

// dropFirstPeers lets a member that has lost its disk rejoin a group whose membership has changed. The peer list that
// the member was started with then conflicts with the leader's first entry. If that list is the member's only log
// entry, dropFirstPeers discards it and returns true.
func (v *View) dropFirstPeers(m *raft.Message) bool {
	if v.log.Founded() || v.log.Last() != FirstPeersOnly || !ClaimsToLead(m) || v.log.Commit() > 0 {
		return false
	}
	if v.o.Origin != 0 && v.o.Origin != originOf(m.Body) {
		return false
	}
	// Don't truncate the log for a stale leader.
	if m.Term >= v.log.Term() {
		v.member.Discard(1)
	}
	return true
}

// loneFounder reports whether this member bootstrapped its group alone, and is still the only voter. Such a group may
// be an accidental duplicate, because no other voter was asked whether the group already existed.
func (v *View) loneFounder() bool {
	conf := v.configuration()
	return v.log.Life()&raftlog.LifeBits == raftlog.LifeFoundedAlone && len(conf.Voters) == 1 && !conf.Joint() &&
		conf.IsVoter(v.o.ID) && v.log.HardState().Vote == v.o.ID
}

// meetsOldGroup reports whether m, a message from another group of the same name, shows that this member has
// bootstrapped a duplicate by accident.
//
// Normally a flag in m says that the other group includes this member. A message without an envelope lacks the flag, so a
// leader with the same initial peer list also counts.
//
// A group imported from a backup believes only a leader. The import may be replacing a group that has lost its quorum,
// and the survivors must not stop it.
//
// A member that may no longer bootstrap stops only for a leader with the same origin and another life ID. Its operator may have
// founded the group anew after a lost quorum, and only a leader proves that the old group still has one.
func (v *View) meetsOldGroup(m *raft.Message) bool {
	if !v.loneFounder() || !v.votes() {
		return false
	}
	origin := v.configuration().Origin
	sameOrigin, imported := originOf(m.Body) == origin, origin != v.o.Peers.Origin
	if v.o.NeverFounds {
		return ClaimsToLead(m) && sameOrigin && m.Envelope.Life != 0
	}
	if ClaimsToLead(m) {
		return m.Envelope.Member || sameOrigin
	}
	return m.Envelope.Member && m.Envelope.Life != 0 && (sameOrigin || !imported)
}

// superseded reports whether this member has stopped voting, because the group that it bootstrapped alone duplicates an
// existing group.
func (v *View) superseded() bool { return v.loneFounder() && !v.votes() }
