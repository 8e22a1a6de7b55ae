package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// heldMessage is a message that is true only once write seq is durable, and is held until then.
// Votes, requests for votes and answers to entries are promises (§5.1, Figure 2 "persistent
// state").
type heldMessage struct {
	seq uint64
	msg raft.Message
}

// durableInTerm returns up to where this term's leader may count on the log to be durable. That is
// 0 until the term itself is durable: after a crash this member could be back in an earlier term,
// and let that term's leader truncate the log.
func (c *Core) durableInTerm() raft.Index {
	if !c.termDurable() {
		return 0
	}
	return c.tail.Durable()
}

// termDurable reports whether this member would be in the current term after a crash.
func (c *Core) termDurable() bool { return c.termSeq <= c.tail.WrittenSeq() }

// sendWhenDurable sends a message as soon as the present log and hard state are durable.
func (c *Core) sendWhenDurable(to raft.PeerID, body raft.Body) {
	c.addIncarnation(body)
	seq := c.tail.Seq()
	if seq <= c.tail.WrittenSeq() {
		c.send(to, body)
		return
	}
	// A peer may ask again and again while the disk hangs, and its requests may arrive in any order.
	// The same promise is held once.
	for n := len(c.heldMessages); n > 0; n-- {
		switch old := &c.heldMessages[n-1]; {
		case old.msg.To != to:
		case replaces(body, old.msg.Body):
			return
		case old.seq == seq && replaces(old.msg.Body, body):
			c.heldMessages = slices.Delete(c.heldMessages, n-1, n)
		}
	}
	c.heldMessages = append(c.heldMessages, heldMessage{seq, raft.Message{
		Cluster: c.o.Cluster, Group: c.o.Group, From: c.o.ID, To: to, Term: c.term(), Body: body,
	}})
}

// replaces reports whether a new message says all that an old one says, if both rest on the same
// write. Of two acceptances, the one with the higher index does.
func replaces(old, body raft.Body) bool {
	switch now := body.(type) {
	case *message.AppendEntriesReply:
		was, ok := old.(*message.AppendEntriesReply)
		return ok && !was.Reject && !now.Reject && was.Match <= now.Match
	case *message.InstallSnapshotReply:
		was, ok := old.(*message.InstallSnapshotReply)
		return ok && was.Last == now.Last && was.Match <= now.Match
	case *message.RequestVoteReply:
		was, ok := old.(*message.RequestVoteReply)
		return ok && *was == *now
	}
	return false
}

// releaseMessages sends the messages that rest on writes which are durable now.
func (c *Core) releaseMessages() {
	written := c.tail.WrittenSeq()
	done := 0
	for done < len(c.heldMessages) && c.heldMessages[done].seq <= written {
		p := &c.heldMessages[done]
		invariant.Check(p.msg.Term == c.term(), "a promise is kept in the term in which it was made",
			uint64(p.msg.Term), uint64(c.term()))
		if a, ok := p.msg.Body.(*message.AppendEntriesReply); ok && !a.Reject {
			invariant.Check(a.Match <= c.tail.Durable(), "an acknowledged entry is durable",
				uint64(a.Match), uint64(c.tail.Durable()))
		}
		if v, ok := p.msg.Body.(*message.RequestVoteReply); ok {
			invariant.Check(!v.Granted || c.tail.HardState().Vote == p.msg.To,
				"a vote that is sent is the one on disk", uint64(p.msg.Term))
		}
		if _, ok := p.msg.Body.(*message.RequestVote); ok {
			c.awaitElection() // the voters' time to answer starts now
		}
		c.emit(p.msg)
		done++
	}
	c.heldMessages = slices.Delete(c.heldMessages, 0, done)
}

// dropHeldMessages drops all promises: see beginTerm.
func (c *Core) dropHeldMessages() {
	c.heldMessages = slices.Delete(c.heldMessages, 0, len(c.heldMessages))
}

// dropVoteRequests drops requests for votes that have not left yet: the candidacy is over.
func (c *Core) dropVoteRequests() {
	c.heldMessages = slices.DeleteFunc(c.heldMessages, func(p heldMessage) bool {
		_, ask := p.msg.Body.(*message.RequestVote)
		return ask
	})
}
