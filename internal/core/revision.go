package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Members of different releases work together. Every message says which revision of the protocol
// its sender understands, and something new is sent or written only when its readers understand it.
// A peer may go back to an older release at any restart. So only its latest word counts, and only
// while it keeps talking: a silent peer is addressed in revision 0, which everybody reads.

// peerRevision is what a peer has last said that it understands.
type peerRevision struct {
	id          raft.PeerID
	understands envelope.Revision
	heardAt     time.Duration
	recovered   raft.Term // see predatesRecovery
}

// revision returns the newest revision that this member understands.
func (c *Core) revision() envelope.Revision { return c.o.Revision }

// peerRevision returns what a peer has said lately; nil: nothing.
func (c *Core) peerRevision(id raft.PeerID) *peerRevision {
	for i := range c.revisions {
		if s := &c.revisions[i]; s.id == id && !c.expired(*s) {
			return s
		}
	}
	return nil
}

func (c *Core) expired(s peerRevision) bool {
	return c.now-s.heardAt > c.times.revision+c.slack()
}

// sharedRevision returns the newest revision that both this member and a peer understand.
func (c *Core) sharedRevision(id raft.PeerID) envelope.Revision {
	if id == c.o.ID {
		return c.revision()
	}
	if s := c.peerRevision(id); s != nil {
		return min(s.understands, c.revision())
	}
	return envelope.Revision0
}

// understands reports whether a peer may be sent what a revision has added.
func (c *Core) understands(id raft.PeerID, r envelope.Revision) bool {
	return c.sharedRevision(id) >= r
}

// allUnderstand reports whether this member leads, and may append what a revision has added: every
// peer that is sent the log understands it.
func (c *Core) allUnderstand(r envelope.Revision) bool {
	for _, p := range c.peers() {
		if !c.understands(p.ID, r) {
			return false
		}
	}
	return c.role == Leader && c.revision() >= r
}

// noteRevision remembers what the sender of a message understands.
func (c *Core) noteRevision(m *raft.Message) {
	if c.revision() == envelope.Revision0 {
		m.Envelope = envelope.Envelope{} // it would not have read that
	}
	switch m.Body.(type) {
	case *message.Propose, *message.ProposeReply:
		if m.Envelope.Revision == envelope.Revision0 {
			return // these have no flags with which to say it
		}
	}
	said := peerRevision{m.From, m.Envelope.Understands, c.now, raft.Term(m.Envelope.Recovered)}
	if s := c.peerRevision(m.From); s != nil {
		*s = said
		return
	}
	// There is room for every member, and for as many that join or leave.
	if c.revisions = slices.DeleteFunc(c.revisions, c.expired); len(c.revisions) < 2*raft.MaxMembers {
		c.revisions = append(c.revisions, said)
	}
}

// fillsMessage reports whether entries leave no room for an envelope. The limits of commands and
// batches are older than envelopes, and stay.
func (c *Core) fillsMessage(entries []raft.Entry) bool {
	bytes := envelope.MaxBytes
	for i := range entries {
		bytes += entries[i].FrameBytes()
	}
	return len(entries) > 0 && c.o.MaxEntryBytes > 0 && bytes > c.o.MaxEntryBytes
}

// emit puts a message into its envelope, and into the output.
func (c *Core) emit(m raft.Message) {
	if _, grant := m.Body.(*message.RequestVoteReply); c.givenUp() && !grant {
		return
	}
	c.reportWallClock(m.Body)
	m.Envelope = envelope.Envelope{Understands: c.revision(), Revision: c.sharedRevision(m.To)}
	if b, ok := m.Body.(*message.AppendEntries); ok && c.fillsMessage(b.Entries) {
		m.Envelope.Revision = envelope.Revision0
	}
	c.identify(&m)
	c.out.Messages = append(c.out.Messages, m)
}
