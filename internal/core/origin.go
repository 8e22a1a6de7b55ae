package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Members that were started with different lists of first peers have different entries at index 1
// of term 0. They are of different groups, and Log Matching (§5.3) does not hold between them. So
// every message that asks a member to vote or to follow names the first configuration from which
// its sender's descends, and a member that descends from another one does not do what it asks.

// maxForeignPeers bounds the foreign peers that are remembered.
const maxForeignPeers = 16

// sign adds to an answer the directory on which it rests, and to a request the origin of this
// member's group. It reports whether it is such an answer.
func (c *Core) sign(body raft.Body) (answer bool) {
	switch b := body.(type) {
	case *message.RequestVoteReply:
		b.Incarnation = c.incarnation()
	case *message.AppendEntriesReply:
		b.Incarnation = c.incarnation()
	case *message.HeartbeatReply:
		b.Incarnation = c.incarnation()
	case *message.InstallSnapshotReply:
		b.Incarnation = c.incarnation()
	default:
		c.addOrigin(body)
		return false
	}
	return true
}

func (c *Core) addOrigin(body raft.Body) {
	switch b := body.(type) {
	case *message.AppendEntries:
		b.Origin = c.configuration().Origin
	case *message.Heartbeat:
		b.Origin = c.configuration().Origin
	case *message.RequestVote:
		b.Origin = c.configuration().Origin
	}
}

// originOf returns the origin that a message names; 0: none.
func originOf(body raft.Body) uint32 {
	switch b := body.(type) {
	case *message.AppendEntries:
		return b.Origin
	case *message.Heartbeat:
		return b.Origin
	case *message.RequestVote:
		return b.Origin
	case *message.Members:
		return b.Configuration.Origin
	case *message.InstallSnapshot:
		return b.Meta.Configuration.Origin
	}
	return 0
}

// checkOrigin reports whether a message comes from this member's group, or shows that this member's
// list of first peers is out of date. If not, it remembers the sender, and refuses it a pre-vote.
func (c *Core) checkOrigin(m *raft.Message) bool {
	origin, own := originOf(m.Body), c.configuration().Origin
	if origin == 0 || own == 0 || origin == own || c.dropFirstPeers(m) {
		return true
	}
	if len(c.foreignPeers) < maxForeignPeers && !slices.Contains(c.foreignPeers, m.From) {
		c.foreignPeers = append(c.foreignPeers, m.From)
	}
	if b, ok := m.Body.(*message.RequestVote); ok && b.Pre && c.configuration().Founded() {
		// It may be a member of this group whose disk was replaced, and whose list has the addresses of
		// today. With others like it, it would begin a second group, unless somebody objects. It may have
		// moved, and the answer must reach it.
		c.rememberAddr(m.From, b.Addr, true)
		c.noteRefusedCandidate(m.From)
		c.send(m.From, &message.RequestVoteReply{Pre: true, Asked: m.Term})
	}
	return false
}

// dropFirstPeers removes the list of first peers with which this member was started, if it has
// nothing else and a leader writes to it. Then the group exists already, with other members than it
// began with, and this member's disk was replaced. The leader sends it the log.
func (c *Core) dropFirstPeers(m *raft.Message) bool {
	if c.configuration().Founded() || c.tail.Last() != (raft.LogID{Index: 1}) || m.Term < c.term() {
		return false
	}
	switch m.Body.(type) {
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot:
		c.tail.Truncate(1)
		return true
	}
	return false
}
