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

// This file lets a member work with earlier releases and with other Raft libraries, so that a group can be upgraded,
// migrated or migrated back one member at a time. It changes no Raft rule. It only disables features that the other
// side would not understand.

// Compatibility with earlier releases: every message states its sender's protocol revision, and a new format is used
// only if its readers understand it. A peer may be downgraded at any restart, so only its latest message counts. A peer
// that stays silent is sent revision 0, which every release reads.

// peerRevision records the newest protocol revision that a peer understands, according to its last message.
type peerRevision struct {
	id          raft.PeerID
	understands envelope.Revision
	heardAt     time.Duration
	// recovered is the term of the last recovery from a lost quorum that the peer knows of; see predatesRecovery.
	recovered raft.Term
}

// revision returns the newest version of the wire protocol that this member understands.
func (c *Core) revision() envelope.Revision { return c.o.Revision }

// peerRevision returns the record of which wire protocol version a peer understands, or nil if the peer has sent
// nothing recently.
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

// understands reports whether both this member and a peer understand protocol revision r.
func (c *Core) understands(id raft.PeerID, r envelope.Revision) bool {
	return c.sharedRevision(id) >= r
}

// allUnderstand reports whether this leader and all its followers understand protocol revision r. It is false on a
// non-leader.
func (c *Core) allUnderstand(r envelope.Revision) bool {
	for _, p := range c.peers() {
		if !c.understands(p.ID, r) {
			return false
		}
	}
	return c.role == Leader && c.revision() >= r
}

// noteRevision records the protocol revision that the sender of m understands.
func (c *Core) noteRevision(m *raft.Message) {
	if c.revision() == envelope.Revision0 {
		// Ignore the message's header, to behave like an old release that can't read it.
		incarnation := m.Envelope.Incarnation
		m.Envelope = envelope.Envelope{}
		// Without the incarnation no answer about an unknown peer would count, and this member would soon accept any peer.
		if _, answers := m.Body.(*message.Members); answers {
			m.Envelope.Incarnation = incarnation
		}
	}
	switch m.Body.(type) {
	case *message.Propose, *message.ProposeReply, *message.Relay:
		if m.Envelope.Revision == envelope.Revision0 {
			// In the oldest format, these messages don't state the sender's protocol revision, so keep the revision
			// recorded earlier.
			return
		}
	}
	said := peerRevision{m.From, m.Envelope.Understands, c.now, raft.Term(m.Envelope.Recovered)}
	if s := c.peerRevision(m.From); s != nil {
		*s = said
		return
	}
	// The limit allows one record for every member, and as many again for peers that are being added or removed.
	c.revisions = slices.DeleteFunc(c.revisions, c.expired)
	if len(c.revisions) < 2*raft.MaxMembers {
		c.revisions = append(c.revisions, said)
	}
}

// fillsMessage reports whether the entries leave no room in their message for the envelope header. That can happen
// because the size limits for entries predate the header, and can't be lowered.
func (c *Core) fillsMessage(entries []raft.Entry) bool {
	bytes := envelope.MaxBytes
	for i := range entries {
		bytes += entries[i].FrameBytes()
	}
	return len(entries) > 0 && c.o.MaxEntryBytes > 0 && bytes > c.o.MaxEntryBytes
}

// addressID returns a member ID in conf that contains ':', '[' or ']', like a network address, or "" if there is none.
// Old releases (protocol revision 0) reject such IDs.
func addressID(conf *raft.Configuration) raft.PeerID {
	for _, p := range conf.Members() {
		if strings.ContainsAny(string(p.ID), ":[]") {
			return p.ID
		}
	}
	return ""
}

// checkIDs rejects the group's first member ID with ':', '[' or ']' while any member may run an old release. Old
// releases can't decode such IDs.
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

// Members of other libraries. A group may include members of another Raft library, through a transport that speaks
// their protocol (transport.Foreign). That protocol lacks some of our messages and fields, so in such a group:
//
//   - A follower refuses commands, because it can't forward them.
//   - The log has no entries for client sessions or backups, which the other library would mistake for commands.
//     Entries have no timestamps.
//   - A member follows any elected leader, as in the Raft paper, because it can't ask its peers whether an unknown
//     leader is a voter (see unknown_peers.go).
//   - A member without a leader waits a full election timeout before it requests pre-votes, because a healthy leader of
//     the other library may grant a pre-vote, and so be deposed.
//   - No member is added that the protocol can't describe, see transport.Foreign.
//   - A voter can't become a learner in one step, because the other library can't restart from such an entry.
//   - A member whose snapshot is damaged can't ask for another one, so it does not start.
//
// Other features need no special case: the transport drops the messages and fields that the protocol lacks.

// errForeign rejects client sessions and backup restores if some members run another Raft library, which can't read
// such log entries.
var errForeign = fmt.Errorf("%w: in a group with members of another library the log has neither "+
	"sessions nor backups", raft.ErrNotAllowed)

// errForeignLost returns the startup error for a damaged snapshot when peers run another Raft library, and so can't be
// asked for a new snapshot.
func errForeignLost(usable, first raft.Index) error {
	return fmt.Errorf("%w: the newest snapshot is damaged or missing: the state is lost after entry "+
		"%d, and the log begins with entry %d; put the snapshot back from a copy of the directory, or "+
		"remove this member from the group, empty its directory, and add it again", raft.ErrCorrupt,
		usable, first)
}

// checkForeign rejects a membership change that members running another Raft library could not handle.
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

// A portable group stores its data in the format of another Raft library, so that the user can switch back to that
// library at any time (contrib/hashicorp). Its members speak our protocol, but must not depend on data that the other
// library would drop or misread:
//
//   - There are no client sessions.
//   - Voters change one at a time. The other library sees only the new voters of a joint configuration, so each change
//     must be a valid single-server change (thesis §4.1).
//   - A data directory never gets a new ID (incarnation), even if it has lost entries.
//   - A member follows any elected leader, as in the Raft paper. The check in unknown_peers.go is off, because it may
//     need a peer list from the operator, and these members start without one.

var errPortable = fmt.Errorf("%w: this group keeps its data in the format of another "+
	"library, which has only plain commands; to give up the way back to it, found a group from a "+
	"backup with node.Import", raft.ErrNotAllowed)

// foundsPortable reports whether the group uses another Raft library's storage format and has never had a leader.
// [raftlog.Log.Founded] can't tell, because it is always true for that format.
func (c *Core) foundsPortable() bool { return c.log.Portable() && c.log.Last().Index == 1 }

// checkPortable rejects a change of more than one voter if the group is stored in another Raft library's format. That
// library supports only single-server changes.
func (c *Core) checkPortable(from, to *raft.Configuration) error {
	if n := addedVoters(from, to) + addedVoters(to, from); n > 1 && c.log.Portable() {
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
