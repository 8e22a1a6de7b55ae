package roster

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps an empty member out of another deployment. The member may have the ID and the address of that deployment's
// dead member, as when addresses are recycled. That deployment's leader takes it for its own member with a new disk, and
// in the paper a follower accepts any leader. The rule is:
//
// An empty member that is one of Options.Peers joins only a group to which Options.Peers leads. Either the group began with
// those peers, or one of its members runs at the address that Options.Peers has for it.
//
// A member that has no other peer can't check that, and joins the first group that calls, unless Options.Origin is set.
// Docs: docs/internals/decisions/0040-a-copy-keeps-to-itself.md.

// originCheck is an empty member's attempt to learn the origin of the group that runs at the addresses in Options.Peers.
type originCheck struct {
	// found is the origin of that group, or 0.
	found uint32
	// askedAt is when this member last asked its peers, or 0.
	askedAt time.Duration
	// waited is how long this member has kept asking. An answer may be lost or late, so a caller is reported as a member of
	// another group only after times.peerCheck.
	waited time.Duration
}

// mayBeOtherDeployment reports whether m must be dropped, because this member is empty, and Options.Peers is not known to lead
// to the sender's group. It then asks those peers for their configurations.
func (v *View) mayBeOtherDeployment(m *raft.Message) bool {
	origin, check := originOf(m.Body), &v.originCheck
	if origin == 0 || origin == v.configuration().Origin || origin == v.o.Peers.Origin || !v.choosesGroup() {
		return false
	}
	given, isListed := v.o.Peers.Peer(m.From)
	// This member sends its questions only to the addresses in Options.Peers.
	_, isAnswer := m.Body.(*message.Members)
	if isListed && (isAnswer || senderAddr(m.Body) == given.Addr) {
		check.found = origin
	}
	if origin == check.found {
		return isAnswer
	}
	if check.askedAt != 0 && v.now-check.askedAt < v.times.search {
		return true
	}
	if check.askedAt != 0 {
		check.waited += v.timeAskingSince(check.askedAt)
	}
	if check.waited >= v.times.peerCheck {
		v.noteMismatch(m.From)
	}
	check.askedAt = max(v.now, 1)
	self, _ := v.o.Peers.Peer(v.o.ID)
	for _, p := range v.o.Peers.Members() {
		if p.ID != v.o.ID {
			v.member.SendAt(p.ID, p.Addr, &message.AskMembers{Addr: self.Addr})
		}
	}
	return true
}

// choosesGroup reports whether this member is empty, and has only Options.Peers to recognize its group by.
func (v *View) choosesGroup() bool {
	if FirstPeersOnly.Less(v.log.Last()) || v.o.Origin != 0 || v.log.Portable() {
		return false
	}
	_, isListed := v.o.Peers.Peer(v.o.ID)
	return isListed && len(v.o.Peers.Voters)+len(v.o.Peers.Learners) > 1
}
