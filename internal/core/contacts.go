package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file records which peers have sent a message lately, whatever their roles are. Every peer speaks the same protocol
// revision, so a silent peer is never a reason to send or to promise less.

// peerContact records a peer's last message.
type peerContact struct {
	id      raft.PeerID
	heardAt time.Duration
	// recovered is the term of the last recovery from a lost quorum that the peer knows of; see predatesRecovery.
	recovered raft.Term
}

// contact returns the record of a peer's last message, or nil if the peer has sent nothing recently.
func (c *Core) contact(id raft.PeerID) *peerContact {
	for i := range c.contacts {
		if s := &c.contacts[i]; s.id == id && !c.expired(*s) {
			return s
		}
	}
	return nil
}

// inContact reports whether id is this member, or a peer that has sent a message recently.
func (c *Core) inContact(id raft.PeerID) bool { return id == c.o.ID || c.contact(id) != nil }

func (c *Core) expired(s peerContact) bool {
	return c.now-s.heardAt > c.times.contact+c.slack()
}

// noteContact records the sender of m.
func (c *Core) noteContact(m *raft.Message) {
	switch m.Body.(type) {
	case *message.Propose, *message.ProposeReply, *message.Relay:
		// Without its envelope, such a message would erase what the peer has said about its recovery.
		if m.Envelope.Revision == envelope.Revision0 {
			return
		}
	}
	said := peerContact{m.From, c.now, raft.Term(m.Envelope.Recovered)}
	if s := c.contact(m.From); s != nil {
		*s = said
		return
	}
	// The limit allows one record for every member, and as many again for peers that are being added or removed.
	c.contacts = slices.DeleteFunc(c.contacts, c.expired)
	if len(c.contacts) < 2*raft.MaxMembers {
		c.contacts = append(c.contacts, said)
	}
}
