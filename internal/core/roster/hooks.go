package roster

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Basic Raft calls these hooks, as it calls those in the core's hooks.go. They return no decision.

// HeardLeader ends the questions about an unknown peer, because the member leads, or follows a leader.
func (r *Roster) HeardLeader() { r.resetPeerCheck() }

// BeforeMessage runs before Raft handles a message of the current term, other than a request for a vote.
func (v *View) BeforeMessage(m *raft.Message) {
	v.dropTentativeLife(m)
	if b, ok := m.Body.(*message.Heartbeat); ok {
		v.adoptAddr(m, b.Addr)
	}
}

// BeforeVoteRequest records where a candidate is, and asks the voters about a candidate that this member does not know.
func (v *View) BeforeVoteRequest(m *raft.Message, b *message.RequestVote) {
	v.noteCandidateAddr(m, b)
	v.checkUnknownPeer(m)
}
