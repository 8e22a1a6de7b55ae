package roster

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
func (v *View) contact(id raft.PeerID) *peerContact {
	for i := range v.contacts {
		if s := &v.contacts[i]; s.id == id && !v.expired(*s) {
			return s
		}
	}
	return nil
}

// HasHeard reports whether a peer has sent a message recently.
func (v *View) HasHeard(id raft.PeerID) bool { return v.contact(id) != nil }

// InContact reports whether id is this member, or a peer that has sent a message recently.
func (v *View) InContact(id raft.PeerID) bool { return id == v.o.ID || v.contact(id) != nil }

func (v *View) expired(s peerContact) bool {
	return v.now-s.heardAt > v.times.contact+v.slack
}

// noteContact records the sender of m.
func (v *View) noteContact(m *raft.Message) {
	switch m.Body.(type) {
	case *message.Propose, *message.ProposeReply, *message.Relay:
		// Without its envelope, such a message would erase what the peer has said about its recovery.
		if m.Envelope.Revision == envelope.Revision0 {
			return
		}
	}
	said := peerContact{m.From, v.now, raft.Term(m.Envelope.Recovered)}
	if s := v.contact(m.From); s != nil {
		*s = said
		return
	}
	// The limit allows one record for every member, and as many again for peers that are being added or removed.
	v.contacts = slices.DeleteFunc(v.contacts, v.expired)
	if len(v.contacts) < 2*raft.MaxMembers {
		v.contacts = append(v.contacts, said)
	}
}

// KeepContact keeps the record of a peer's last message from expiring while the group is idle. The caller must know that
// the peer has not restarted.
func (v *View) KeepContact(id raft.PeerID) {
	for i := range v.contacts {
		if s := &v.contacts[i]; s.id == id {
			s.heardAt = v.now
		}
	}
}
