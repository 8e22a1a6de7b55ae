package roster

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps a copy of a group away from the original. A copy has the original's identity, and its logs have the
// original's addresses. It can't be told from a group whose members have all moved, so both follow one rule:
//
// A member that has moved treats all stored addresses as unconfirmed. It sends nothing to an unconfirmed address, unless the
// operator or the peer at that address has named it. A message from a peer that is still at its stored address confirms them
// all, because this member then belongs to the group that runs there.
//
// A member has moved if its address differs from the one with which it last served. That is the address in its log, unless
// a record says that its options had another one; see [Served].
//
// A leader lists the unconfirmed addresses in the configuration ([raft.Configuration.Unconfirmed]). So the rule still applies
// once some of the new addresses are stored, and also to members that are added later.
//
// Without the rule, members of both groups would find each other (addresses.go), and form majorities together. No rule of the
// paper changes: voters that reach each other at named addresses elect a leader. Docs:
// docs/internals/decisions/0040-a-copy-keeps-to-itself.md.

// Served records that a member has served at its stored address while its options gave it another one. That other address is
// then merely outdated, and proves no move. The zero value records nothing.
//
// A record counts only if a start finds all its fields unchanged. So it does no harm if the log has changed without it, as
// during a rollback to a release that does not update the record.
type Served struct {
	// Stored is the member's address in the configuration, and Given is the one in its options.
	Stored, Given string
	// IsTransportAddr is set if Given is also the transport's address. Without this field, a process that does run at an
	// outdated address would pass for the member that has left that address.
	IsTransportAddr bool
}

// ownMove records whether this member has moved.
type ownMove struct {
	// served is the newest record. isGivenOutdated is set if the record of the previous run has fitted this start.
	served          Served
	isGivenOutdated bool
	// servedIndex is the index of the configuration for which served is up to date. A relocation resets it.
	servedIndex raft.Index
	// from is the stored address that this member has left, or "".
	from string
	// isConfirmed is set once this member is known to belong to the group at the stored addresses.
	isConfirmed bool
	// checked identifies the last configuration that noteOwnMove has seen, and wasCurrent is whether this member had
	// caught up with a leader by then.
	checked    raft.LogID
	wasCurrent bool
}

// Served returns the record that the caller must store for [Identity].LastServed whenever it changes.
func (r *Roster) Served() Served { return r.move.served }

// ownAddrs returns the record that fits this member's options and configuration. It is zero unless both have an address for the
// member, and those differ.
func (v *View) ownAddrs() Served {
	stored, _ := v.configuration().Peer(v.o.ID)
	given := v.ownGivenAddr()
	if given == stored.Addr || given == "" || stored.Addr == "" {
		return Served{}
	}
	return Served{Stored: stored.Addr, Given: given, IsTransportAddr: given == v.o.Addr}
}

// recallServed compares the record of the previous run with this start.
func (v *View) recallServed() {
	v.move.served = v.o.LastServed
	v.move.isGivenOutdated = v.o.LastServed != Served{} && v.o.LastServed == v.ownAddrs()
}

// noteServed updates the record once this member has caught up with a leader. A copy records nothing until its own address is
// stored, because it answers at another one. An uncommitted configuration does not count, because the original's may replace it.
func (v *View) noteServed() {
	conf := v.configuration()
	if conf.Index == v.move.servedIndex || !v.wasCurrent || conf.Index > v.log.Commit() {
		return
	}
	served := v.ownAddrs()
	if _, isElsewhere := v.addresses.Relocated(v.o.ID, served.Stored); isElsewhere {
		served = Served{}
	}
	v.move.served, v.move.servedIndex = served, conf.Index
}

// followOwnMove repeats noteOwnMove while this member catches up, because an empty member has no stored address at its start.
// Later changes of that address come from an operator who has yet to move the member.
func (v *View) followOwnMove() {
	if !v.move.wasCurrent && v.log.ConfigurationID() != v.move.checked {
		v.noteOwnMove()
	}
	v.move.wasCurrent = v.wasCurrent
}

// noteOwnMove compares this member's stored address with the one at which it runs.
func (v *View) noteOwnMove() {
	stored, isMember := v.configuration().Peer(v.o.ID)
	addr := v.statedAddr()
	v.move.checked = v.log.ConfigurationID()
	switch {
	case !isMember || !v.can(CopyChecks):
	case stored.Addr == v.o.Addr || stored.Addr == addr || addr == "":
		// Remember a move that was stored, because that entry may yet be replaced.
		if stored.Addr == v.move.from {
			v.move.from = ""
		}
	case v.move.from != stored.Addr && !v.move.isConfirmed:
		v.move.from = stored.Addr
		v.Relocate(v.o.ID, addr)
	}
}

// ownGivenAddr returns the address that the options give this member, or "". Options.Addr alone usually proves no move, because
// peers may reach that address under another name, or through a proxy.
func (v *View) ownGivenAddr() string {
	if v.o.AddrIsExact {
		return v.o.Addr
	}
	given, _ := v.o.Peers.Peer(v.o.ID)
	return given.Addr
}

// statedAddr returns the address at which this member was told that it runs, or "" if it knows only outdated ones.
func (v *View) statedAddr() string {
	given := v.ownGivenAddr()
	// The initial peers need no record, because they are older than every stored address.
	if v.move.isGivenOutdated || (v.o.Peers.Origin == v.configuration().Origin && given != v.o.Addr) {
		given = ""
	}
	if v.o.AddrIsExact {
		return given
	}
	return cmp.Or(v.addresses.Hint(v.o.ID), given)
}

// givenAddr returns a member's address in Options.Peers. It returns "" if that list dates from before this member's move, and
// so may be the original's.
func (v *View) givenAddr(id raft.PeerID) string {
	self, isListed := v.o.Peers.Peer(v.o.ID)
	inUse, _ := v.Address(v.o.ID)
	// Without another sign of a move, the list may just have another name for this member's address.
	mayHaveMoved := v.o.Peers.Origin == v.configuration().Origin || v.HasUnconfirmed()
	isOutdated := v.o.AddrIsExact || (mayHaveMoved && isListed && self.Addr != v.o.Addr && inUse == v.o.Addr)
	if isOutdated && v.log.Founded() {
		return ""
	}
	given, _ := v.o.Peers.Peer(id)
	return given.Addr
}

// unconfirmedAddr returns a member's stored address if that is unconfirmed, and otherwise "".
func (v *View) unconfirmedAddr(id raft.PeerID) string {
	conf := v.configuration()
	if !v.HasUnconfirmed() || (len(conf.Unconfirmed) > 0 && !slices.Contains(conf.Unconfirmed, id) && !v.hasMovedAgain()) {
		return ""
	}
	stored, _ := conf.Peer(id)
	return stored.Addr
}

// hasMovedAgain reports whether this member has left an address that the configuration does not list as unconfirmed. The list
// then dates from an earlier move, and the addresses that it omits may be the original's too.
func (v *View) hasMovedAgain() bool {
	conf := v.configuration()
	self, _ := conf.Peer(v.o.ID)
	return v.move.from != "" && self.Addr == v.move.from && !slices.Contains(conf.Unconfirmed, v.o.ID)
}

// HasUnconfirmed reports whether the rule applies to this member.
func (v *View) HasUnconfirmed() bool {
	conf := v.configuration()
	switch {
	case v.move.isConfirmed:
		return false
	case len(conf.Unconfirmed) > 0:
		// A listed member that has not moved runs at one of the listed addresses itself, as when a group has moved back.
		return v.move.from != "" || !slices.Contains(conf.Unconfirmed, v.o.ID)
	case !v.wasMember && !v.isMember():
		// A new member of a copy first receives the original's configurations.
		return v.can(CopyChecks)
	case v.move.from == "":
		return false
	}
	self, _ := conf.Peer(v.o.ID)
	return self.Addr == v.move.from
}

// MustAvoid reports whether addr is a member's unconfirmed address, and nobody has named it.
func (v *View) MustAvoid(id raft.PeerID, addr string) bool {
	if addr == "" || addr != v.unconfirmedAddr(id) {
		return false
	}
	learned, _ := v.addresses.Learned(id, 0)
	return id == v.o.ID || !v.isNamed(id, addr, learned)
}

// isNamed reports whether the operator or the peer has named addr as the peer's address. reported is the address that the peer
// has sent. A hint overrides it, because a copy that has yet to get its own hints sends its stored address.
func (v *View) isNamed(id raft.PeerID, addr, reported string) bool {
	return addr == v.givenAddr(id) || addr == cmp.Or(v.addresses.Hint(id), reported)
}

// addrInsteadOf returns the address to use in place of a peer's unconfirmed address, or "" if none is known.
func (v *View) addrInsteadOf(id raft.PeerID, unconfirmed string) string {
	if learned, _ := v.addresses.Learned(id, 0); learned != "" && learned != unconfirmed {
		return learned
	}
	return cmp.Or(v.addresses.Hint(id), v.givenAddr(id))
}

// confirmAddresses ends the rule if the sender of m is still at its stored address.
func (v *View) confirmAddresses(m *raft.Message) {
	stored := v.unconfirmedAddr(m.From)
	if stored == "" {
		return
	}
	reported, _ := v.addresses.Learned(m.From, 0)
	if locate, ok := m.Body.(*message.Locate); ok {
		reported = locate.Addr
	}
	if !v.isNamed(m.From, stored, cmp.Or(senderAddr(m.Body), reported)) {
		return
	}
	v.move.isConfirmed = true
	// This member's stated address may be outdated too. If it is right, the search finds it again.
	if inUse, _ := v.Address(v.o.ID); v.move.from != "" && inUse != v.o.Addr {
		v.Relocate(v.o.ID, v.move.from)
	}
}

// NoteNamedAddrs lets an operator name an unconfirmed address, by setting it again.
func (v *View) NoteNamedAddrs(edits []message.Edit) {
	for _, e := range edits {
		for _, p := range e.Peers {
			if e.Kind == message.EditAddr && p.Addr == v.unconfirmedAddr(p.ID) {
				v.rememberAddr(p.ID, p.Addr)
			}
		}
	}
}

// ListUnconfirmed sets next.Unconfirmed to the members that keep an unconfirmed address. It lists none if there is no room.
func (v *View) ListUnconfirmed(next *raft.Configuration, maxBytes int) {
	next.Unconfirmed = nil
	for _, p := range next.Members() {
		if p.Addr == v.unconfirmedAddr(p.ID) {
			next.Unconfirmed = append(next.Unconfirmed, p.ID)
		}
	}
	if len(next.Unconfirmed) > 0 && message.FullSize(*next) > maxBytes {
		next.Unconfirmed = nil
	}
}

// avoidedPeers returns the members at whose stored addresses nothing may be sent, with those addresses.
func (v *View) avoidedPeers() (list []raft.Peer) {
	if !v.HasUnconfirmed() {
		return nil
	}
	for _, p := range v.configuration().Members() {
		if v.MustAvoid(p.ID, p.Addr) {
			list = append(list, raft.Peer{ID: p.ID, Addr: p.Addr})
		}
	}
	return list
}
