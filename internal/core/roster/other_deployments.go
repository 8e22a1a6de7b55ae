package roster

import (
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
		v.peersOrigin = origin
	}
	if origin == v.peersOrigin {
		return isAnswer
	}
	if !check.mayRepeat(v.now, v.times.search) {
		return true
	}
	check.noteQuestion(v.now, &v.times)
	if check.hasTimedOut(&v.times) {
		v.noteMismatch(m.From)
	}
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
	if FirstPeersOnly.Less(v.log.Last()) || v.o.Origin != 0 || !v.can(DeploymentChecks) {
		return false
	}
	_, isListed := v.o.Peers.Peer(v.o.ID)
	return isListed && len(v.o.Peers.Voters)+len(v.o.Peers.Learners) > 1
}
