package core

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a copy of a group away from the original. A copy has the original's identity, and its logs have the
// original's addresses. It can't be told from a group whose members have all moved, so both follow one rule:
//
// A member that starts at another address than its log has treats all stored addresses as unconfirmed. It sends nothing to
// an unconfirmed address, unless the operator or the peer at that address has named it. A message from a peer that is still
// at its stored address confirms them all, because this member then belongs to the group that runs there.
//
// A leader lists the unconfirmed addresses in the configuration ([raft.Configuration.Unconfirmed]). So the rule still applies
// once some of the new addresses are stored, and also to members that are added later.
//
// Without the rule, members of both groups would find each other (addresses.go), and form majorities together. No rule of the
// paper changes: voters that reach each other at named addresses elect a leader. Docs:
// docs/internals/decisions/0040-a-copy-keeps-to-itself.md.

// ownMove records whether this member runs at another address than its log has.
type ownMove struct {
	// from is the stored address that this member has left, or "".
	from string
	// isConfirmed is set once this member is known to belong to the group at the stored addresses.
	isConfirmed bool
	// checked identifies the last configuration that noteOwnMove has seen, and wasCurrent is whether this member had
	// caught up with a leader by then.
	checked    raft.LogID
	wasCurrent bool
}

// followOwnMove repeats noteOwnMove while this member catches up, because an empty member has no stored address at its start.
// Later changes of that address come from an operator who has yet to move the member.
func (c *Core) followOwnMove() {
	if !c.move.wasCurrent && c.log.ConfigurationID() != c.move.checked {
		c.noteOwnMove()
	}
	c.move.wasCurrent = c.wasCurrent
}

// noteOwnMove compares this member's stored address with the one at which it runs.
func (c *Core) noteOwnMove() {
	stored, isMember := c.configuration().Peer(c.o.ID)
	addr := c.statedAddr()
	c.move.checked = c.log.ConfigurationID()
	switch {
	case !isMember || c.findsPeersByOtherMeans():
	case stored.Addr == c.o.Addr || stored.Addr == addr || addr == "":
		// Remember a move that was stored, because that entry may yet be replaced.
		if stored.Addr == c.move.from {
			c.move.from = ""
		}
	case c.move.from != stored.Addr && !c.move.isConfirmed:
		c.move.from = stored.Addr
		c.relocate(c.o.ID, addr)
	}
}

// findsPeersByOtherMeans reports whether this member stands in for one of another library, whose rules for addresses apply.
func (c *Core) findsPeersByOtherMeans() bool { return c.o.Foreign || c.log.Portable() }

// statedAddr returns the address at which this member was told that it runs, or "". Options.Addr alone proves no move, because
// peers may reach that address under another name, or through a proxy.
func (c *Core) statedAddr() string {
	if c.o.AddrIsExact {
		return c.o.Addr
	}
	given, _ := c.o.Peers.Peer(c.o.ID)
	// The initial peers are older than every stored address.
	if c.o.Peers.Origin == c.configuration().Origin && given.Addr != c.o.Addr {
		given.Addr = ""
	}
	return cmp.Or(c.addresses.Hint(c.o.ID), given.Addr)
}

// givenAddr returns a member's address in Options.Peers. It returns "" if that list dates from before this member's move, and
// so may be the original's.
func (c *Core) givenAddr(id raft.PeerID) string {
	self, isListed := c.o.Peers.Peer(c.o.ID)
	inUse, _ := c.Address(c.o.ID)
	// Without another sign of a move, the list may just have another name for this member's address.
	mayHaveMoved := c.o.Peers.Origin == c.configuration().Origin || c.hasUnconfirmed()
	isOutdated := c.o.AddrIsExact || (mayHaveMoved && isListed && self.Addr != c.o.Addr && inUse == c.o.Addr)
	if isOutdated && c.log.Founded() {
		return ""
	}
	given, _ := c.o.Peers.Peer(id)
	return given.Addr
}

// unconfirmedAddr returns a member's stored address if that is unconfirmed, and otherwise "".
func (c *Core) unconfirmedAddr(id raft.PeerID) string {
	conf := c.configuration()
	if !c.hasUnconfirmed() || (len(conf.Unconfirmed) > 0 && !slices.Contains(conf.Unconfirmed, id) && !c.hasMovedAgain()) {
		return ""
	}
	stored, _ := conf.Peer(id)
	return stored.Addr
}

// hasMovedAgain reports whether this member has left an address that the configuration does not list as unconfirmed. The list
// then dates from an earlier move, and the addresses that it omits may be the original's too.
func (c *Core) hasMovedAgain() bool {
	conf := c.configuration()
	self, _ := conf.Peer(c.o.ID)
	return c.move.from != "" && self.Addr == c.move.from && !slices.Contains(conf.Unconfirmed, c.o.ID)
}

// hasUnconfirmed reports whether the rule applies to this member.
func (c *Core) hasUnconfirmed() bool {
	conf := c.configuration()
	switch {
	case c.move.isConfirmed:
		return false
	case len(conf.Unconfirmed) > 0:
		// A listed member that has not moved runs at one of the listed addresses itself, as when a group has moved back.
		return c.move.from != "" || !slices.Contains(conf.Unconfirmed, c.o.ID)
	case !c.wasMember && !c.isMember():
		// A new member of a copy first receives the original's configurations.
		return !c.findsPeersByOtherMeans()
	case c.move.from == "":
		return false
	}
	self, _ := conf.Peer(c.o.ID)
	return self.Addr == c.move.from
}

// mustAvoid reports whether addr is a member's unconfirmed address, and nobody has named it.
func (c *Core) mustAvoid(id raft.PeerID, addr string) bool {
	if addr == "" || addr != c.unconfirmedAddr(id) {
		return false
	}
	learned, _ := c.addresses.Learned(id, 0)
	return id == c.o.ID || !c.isNamed(id, addr, learned)
}

// isNamed reports whether the operator or the peer has named addr as the peer's address. reported is the address that the peer
// has sent. A hint overrides it, because a copy that has yet to get its own hints sends its stored address.
func (c *Core) isNamed(id raft.PeerID, addr, reported string) bool {
	return addr == c.givenAddr(id) || addr == cmp.Or(c.addresses.Hint(id), reported)
}

// addrInsteadOf returns the address to use in place of a peer's unconfirmed address, or "" if none is known.
func (c *Core) addrInsteadOf(id raft.PeerID, unconfirmed string) string {
	if learned, _ := c.addresses.Learned(id, 0); learned != "" && learned != unconfirmed {
		return learned
	}
	return cmp.Or(c.addresses.Hint(id), c.givenAddr(id))
}

// confirmAddresses ends the rule if the sender of m is still at its stored address.
func (c *Core) confirmAddresses(m *raft.Message) {
	stored := c.unconfirmedAddr(m.From)
	if stored == "" {
		return
	}
	reported, _ := c.addresses.Learned(m.From, 0)
	if locate, ok := m.Body.(*message.Locate); ok {
		reported = locate.Addr
	}
	if !c.isNamed(m.From, stored, cmp.Or(senderAddr(m.Body), reported)) {
		return
	}
	c.move.isConfirmed = true
	// This member's stated address may be outdated too. If it is right, the search finds it again.
	if inUse, _ := c.Address(c.o.ID); c.move.from != "" && inUse != c.o.Addr {
		c.relocate(c.o.ID, c.move.from)
	}
}

// noteNamedAddrs lets an operator name an unconfirmed address, by setting it again.
func (c *Core) noteNamedAddrs(edits []message.Edit) {
	for _, e := range edits {
		for _, p := range e.Peers {
			if e.Kind == message.EditAddr && p.Addr == c.unconfirmedAddr(p.ID) {
				c.rememberAddr(p.ID, p.Addr)
			}
		}
	}
}

// listUnconfirmed sets next.Unconfirmed to the members that keep an unconfirmed address. It lists none if there is no room.
func (c *Core) listUnconfirmed(next *raft.Configuration) {
	next.Unconfirmed = nil
	for _, p := range next.Members() {
		if p.Addr == c.unconfirmedAddr(p.ID) {
			next.Unconfirmed = append(next.Unconfirmed, p.ID)
		}
	}
	if len(next.Unconfirmed) > 0 && message.FullSize(*next) > c.maxConfigurationBytes() {
		next.Unconfirmed = nil
	}
}

// avoidedPeers returns the members at whose stored addresses nothing may be sent, with those addresses.
func (c *Core) avoidedPeers() (list []raft.Peer) {
	if !c.hasUnconfirmed() {
		return nil
	}
	for _, p := range c.configuration().Members() {
		if c.mustAvoid(p.ID, p.Addr) {
			list = append(list, raft.Peer{ID: p.ID, Addr: p.Addr})
		}
	}
	return list
}
