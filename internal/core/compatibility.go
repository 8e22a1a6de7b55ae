package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Compatibility lets a member work with members of earlier releases and of other Raft libraries,
// and with data that another library may take back.
//
// Without it a group could not be upgraded or migrated one member at a time.
//
// It changes no decision of the paper. It turns extensions off where another member would not
// understand them.

// Earlier releases. Every message says which revision of the protocol
// its sender understands, and something new is sent or written only when its readers understand it.
// A peer may go back to an older release at any restart. So only its latest word counts, and only
// while it keeps talking: a silent peer is addressed in revision 0, which everybody reads.

// peerRevision is the newest revision of the protocol that a peer has last said it understands.
type peerRevision struct {
	id          raft.PeerID
	understands envelope.Revision
	heardAt     time.Duration
	recovered   raft.Term // the term of the last recovery that it knows of, see predatesRecovery
}

// revision returns the newest revision that this member understands.
func (c *Core) revision() envelope.Revision { return c.o.Revision }

// peerRevision returns what a peer has lately said that it understands; nil: nothing.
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

// addressID returns an id of the configuration that looks like an address, with characters that
// revision 0 refuses; empty: there is none.
func addressID(conf *raft.Configuration) raft.PeerID {
	for _, p := range conf.Members() {
		if strings.ContainsAny(string(p.ID), ":[]") {
			return p.ID
		}
	}
	return ""
}

// checkIDs refuses a group's first id that looks like an address, while some member may be unable
// to decode it.
func (c *Core) checkIDs(from, to *raft.Configuration) error {
	id := addressID(to)
	if id == "" || addressID(from) != "" {
		return nil
	}
	for _, p := range from.Members() {
		if !c.understands(p.ID, envelope.Revision1) {
			return fmt.Errorf("%w: older releases refuse the id %q, and %s runs one or does not answer: "+
				"upgrade, start or remove that member first, or choose an id without ':', '[' and ']'",
				raft.ErrBadConfiguration, id, p.ID)
		}
	}
	return nil
}

// Foreign members. A group may have members of another Raft library, with a transport that speaks
// their protocol (transport.Foreign). The protocol lacks messages and fields that members of this
// library use among themselves. What a member does without them, in such a group:
//
//   - A follower refuses commands, which nobody would forward.
//   - The log has neither sessions nor backups: state machines of the other library would take them
//     for commands. Its entries have no time.
//   - Whoever has won the votes of a term leads, as in the Raft paper: a member can't ask for a
//     newer configuration than its own (see unknown_peers.go).
//   - A member that has no leader asks for no pre-vote before an election timeout has passed. A
//     foreign leader may grant one against itself.
//   - No member is added that the protocol can't describe, see transport.Foreign.
//   - A voter does not become a learner in one step: the others can't restart from such an entry.
//   - A member whose snapshot is damaged can't ask for another one, so it does not start.
//
// Everything else degrades by itself: the transport drops what the protocol can't express.

// errForeign is for entries that members of another library can't read.
var errForeign = fmt.Errorf("%w: in a group with members of another library the log has neither "+
	"sessions nor backups", raft.ErrNotAllowed)

// errForeignLost is for a member whose log begins after the newest undamaged snapshot.
func errForeignLost(usable, first raft.Index) error {
	return fmt.Errorf("%w: the newest snapshot is damaged or missing: the state is lost after entry "+
		"%d, and the log begins with entry %d; put the snapshot back from a copy of the directory, or "+
		"remove this member from the group, empty its directory, and add it again", raft.ErrCorrupt,
		usable, first)
}

// checkForeign returns why foreign members can't go from one configuration to another.
func (c *Core) checkForeign(from, to *raft.Configuration) error {
	for _, p := range to.Members() {
		if c.o.CheckPeer == nil {
			break
		}
		if err := c.o.CheckPeer(p); err != nil {
			return fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
		}
	}
	for _, p := range to.Learners {
		if c.o.Foreign && from.IsVoter(p.ID) {
			return fmt.Errorf("%w: members of another library can't restart after a voter has become a "+
				"learner in one step: remove %s, and then add it as a learner", raft.ErrBadConfiguration, p.ID)
		}
	}
	return c.checkPortable(from, to)
}

// Portable groups. Such a group keeps its data in the format of another Raft library, which may
// take it back at any moment (contrib/hashicorp). Its members speak our protocol, but nothing may
// depend on what that library would drop or misread:
//
//   - Commands are plain ones: there are no sessions.
//   - Voters change one at a time. The other library reads a joint configuration as its new voters,
//     which is then a single-server change (thesis §4.1).
//   - Every data directory keeps the same incarnation, also after a rollback.
//   - Whoever has won the votes of a term leads, as in the Raft paper: there is no list of peers
//     with which an operator could confirm an unknown leader.

var errPortable = fmt.Errorf("%w: this group keeps its data in the format of another "+
	"library, which has only plain commands; to give up the way back to it, found a group from a "+
	"backup with node.Import", raft.ErrNotAllowed)

func (c *Core) portable() bool { return c.configuration().Life == message.PortableLife }

// foundsPortable reports whether the log has only the first configuration of a portable group. That
// lists incarnations although there has been no leader.
func (c *Core) foundsPortable() bool { return c.portable() && c.tail.Last().Index == 1 }

// checkPortable returns why a portable group can't go from one configuration to another.
func (c *Core) checkPortable(from, to *raft.Configuration) error {
	if n := addedVoters(from, to) + addedVoters(to, from); n > 1 && c.portable() {
		return fmt.Errorf("%w: %d voters would change at once, but this group keeps its data in the "+
			"format of another library: add or remove one at a time", raft.ErrBadConfiguration, n)
	}
	return nil
}

func addedVoters(from, to *raft.Configuration) (n int) {
	for _, p := range to.Voters {
		if !from.IsVoter(p.ID) {
			n++
		}
	}
	return n
}
