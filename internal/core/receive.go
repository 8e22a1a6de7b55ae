package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Receive handles one message. Messages may come late, repeatedly and in any order. A message
// changes nothing if it is not for this member, makes no sense, or may not be sent by its sender
// (see identity.go). So no message can break an invariant: what a correct member never sends is
// refused.
func (c *Core) Receive(now time.Duration, m raft.Message) {
	c.advance(now)
	if !c.screenMessage(&m) {
		return
	}
	if vote, ok := m.Body.(*message.RequestVote); ok {
		c.onRequestVote(&m, vote)
		return
	}
	if m.Term > c.term() {
		c.becomeFollower(m.Term, "", errHigherTerm)
	}
	if m.Term < c.term() {
		if reply, ok := m.Body.(*message.RequestVoteReply); ok && reply.Pre {
			// The voter may well be in an earlier term. Asked says which round it answers.
			c.onRequestVoteReply(m.From, reply)
			return
		}
		c.answerOldTerm(&m)
		return
	}
	c.beforeMessage(&m)
	switch b := m.Body.(type) {
	case *message.AppendEntries:
		c.onAppendEntries(m.From, b)
	case *message.Heartbeat:
		c.onHeartbeat(m.From, b)
	case *message.InstallSnapshot:
		c.onInstallSnapshot(m.From, b)
	case *message.InstallSnapshotReply:
		c.onInstallSnapshotReply(m.From, b)
	case *message.TimeoutNow:
		c.onTimeoutNow(m.From, b)
	case *message.ReadIndex:
		c.onReadIndex(m.From, b)
	case *message.RequestVoteReply:
		c.onRequestVoteReply(m.From, b)
	case *message.AppendEntriesReply:
		c.onAppendEntriesReply(m.From, b)
	case *message.HeartbeatReply:
		c.onHeartbeatReply(m.From, b)
	case *message.ReadIndexReply:
		c.onReadIndexReply(m.From, b)
	}
	c.afterMessage(&m)
}

// answerOldTerm tells a leader of an earlier term that there is a later one (§5.1). All other
// messages of earlier terms are dropped: a reply from an old term proves nothing. A forwarded
// command in particular is not refused, because it may be a repetition of one that this member took
// when it led that term.
//
// A candidate whose own vote is not durable yet does not answer: its disk may hang, and it has not
// asked for any vote, so it must not depose a leader.
func (c *Core) answerOldTerm(m *raft.Message) {
	if c.selfVote != 0 {
		return
	}
	switch m.Body.(type) {
	case *message.AppendEntries, *message.Heartbeat, *message.InstallSnapshot:
		// Nothing but the term: the sender may lead again by now, in this very term.
		c.send(m.From, &message.HeartbeatReply{})
	}
}

// checkInvariants asserts what holds between any two inputs.
func (c *Core) checkInvariants() {
	last, commit := c.tail.Last().Index, c.box.Commit()
	invariant.Check(c.applied <= c.dispatched && c.dispatched <= commit,
		"applied <= handed out <= committed", uint64(c.applied), uint64(c.dispatched), uint64(commit))
	invariant.Check(commit <= last, "everything committed is in the log", uint64(commit), uint64(last))
	invariant.Check(c.tail.Durable() <= last, "everything durable is in the log", uint64(last))
	invariant.Check(c.verified <= last, "everything verified is in the log",
		uint64(c.verified), uint64(last))
	invariant.Check((c.role == Leader) == (c.leader == c.o.ID), "a leader knows that it leads",
		uint64(c.role))
	invariant.Check(c.leader != "" || c.pendingReads()+c.forwards.Queued() == 0,
		"nothing waits for a leader that is not known", uint64(c.term()))
	invariant.Check(c.tail.Last().Term <= c.term(), "no entry is of a later term than the member",
		uint64(c.tail.Last().Term), uint64(c.term()))
	invariant.Check(c.pendingBytes >= 0 && c.applyingBytes >= 0, "no byte is settled twice")
	invariant.Check(len(c.heldMessages) == 0 || c.tail.Seq() > c.tail.WrittenSeq(),
		"a promise is held only while its write is in flight", uint64(len(c.heldMessages)))
	if c.role == Leader || c.role == Candidate {
		vote := c.tail.HardState().Vote
		invariant.Check(vote == c.o.ID, "a candidate votes for itself (§5.2)", uint64(c.term()))
	}
}
