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
// While none of those peers answers, the member waits, and tells its operator and the calling leader why. It reports the caller as
// another group's only if one of those peers has answered from a different group.
//
// A member that has no other peer can't check that, and joins the first group that calls, unless Options.Origin is set.
// Docs: docs/internals/decisions/0040-a-copy-keeps-to-itself.md.

// mayBeOtherDeployment reports whether m must be dropped, because this member is empty, and Options.Peers is not known to lead
// to the sender's group. It then asks those peers for their configurations.
func (v *View) mayBeOtherDeployment(m *raft.Message) bool {
	origin, check := originOf(m.Body), &v.originCheck
	if origin == 0 || !v.choosesGroup() {
		return false
	}
	given, isListed := v.o.Peers.Peer(m.From)
	// This member sends its questions only to the addresses in Options.Peers.
	answer, isAnswer := m.Body.(*message.Members)
	if isListed && isAnswer && answer.Configuration.Founded() {
		v.foundedOrigin = origin
	}
	if origin == v.configuration().Origin || origin == v.o.Peers.Origin {
		return false
	}
	if isListed && (isAnswer || senderAddr(m.Body) == given.Addr) {
		v.peersOrigin = origin
	}
	if origin == v.peersOrigin {
		return isAnswer
	}
	if check.hasTimedOut(&v.times) {
		v.reportCaller(m, origin)
	}
	if !check.mayRepeat(v.now, v.times.search) {
		return true
	}
	check.noteQuestion(v.now, &v.times)
	self, _ := v.o.Peers.Peer(v.o.ID)
	for _, p := range v.o.Peers.Members() {
		if p.ID != v.o.ID {
			v.member.SendAt(p.ID, p.Addr, &message.AskMembers{Addr: self.Addr})
		}
	}
	return true
}

// reportCaller records why this empty member ignores the sender of m, whose group has the given origin.
func (v *View) reportCaller(m *raft.Message, origin uint32) {
	if v.foundedOrigin != 0 && v.foundedOrigin != origin {
		v.noteMismatch(m.From, otherGroup)
		return
	}
	v.noteMismatch(m.From, doubted)
	// A leader of release 16 answers any Hello with a heartbeat, so the pause also prevents an endless exchange.
	if b, ok := m.Body.(*message.Heartbeat); ok && v.can(Lives) && v.now-v.doubtSentAt >= v.times.search {
		v.doubtSentAt = v.now
		v.member.SendAt(m.From, b.Addr, &message.Hello{Doubts: true})
	}
}

// DoubtingPeers returns, in sorted order, the empty peers that have recently said that they can't prove their group.
func (v *View) DoubtingPeers() []raft.PeerID { return v.recentMismatches(doubting) }

// doubtedPeers returns, in sorted order, the recent callers that this empty member can't prove to be in its group.
func (v *View) doubtedPeers() []raft.PeerID {
	if !v.choosesGroup() {
		return nil
	}
	return v.recentMismatches(doubted)
}

// choosesGroup reports whether this member is empty, and has only Options.Peers to recognize its group by.
func (v *View) choosesGroup() bool {
	if FirstPeersOnly.Less(v.log.Last()) || v.o.Origin != 0 || !v.can(DeploymentChecks) {
		return false
	}
	_, isListed := v.o.Peers.Peer(v.o.ID)
	return isListed && len(v.o.Peers.Voters)+len(v.o.Peers.Learners) > 1
}
