package roster

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file finds peers whose addresses have changed. Package addresses has the rules.
//
// Addresses are stored in the log, so updating them needs a quorum. A majority that has moved must therefore find each
// other first.

// Address returns the address to which a peer's messages are sent.
func (v *View) Address(id raft.PeerID) (string, bool) {
	if addr, known := v.knownAddress(id); known {
		addr, _ = v.addresses.Relocated(id, addr)
		if id != v.o.ID && v.MustAvoid(id, addr) {
			addr = v.addrInsteadOf(id, addr)
		}
		return addr, addr != ""
	}
	given, ok := v.o.Peers.Peer(id)
	return given.Addr, ok
}

// answerAt replies both to the sender's known address and to the address in m. It does not store the latter: the sender
// may be from another group, and share its ID with a real member.
func (v *View) answerAt(m *raft.Message, body raft.Body) {
	named := senderAddr(m.Body)
	v.send(m.From, body)
	if known, _ := v.Address(m.From); named != "" && named != known {
		v.member.SendAt(m.From, named, body)
	}
}

// senderAddr returns the address that a leader or candidate reports for itself in body, or "" if there is none.
func senderAddr(body raft.Body) string {
	switch b := body.(type) {
	case *message.Heartbeat:
		return b.Addr
	case *message.RequestVote:
		return b.Addr
	}
	return ""
}

// knownAddress returns a peer's configured address, or a newer one that the peer has reported. A leader has the newest
// log, so it always prefers the configuration. Peers that are joining or were removed are also found, because they need
// replies too.
func (v *View) knownAddress(id raft.PeerID) (string, bool) {
	conf := v.configuration()
	learned, newer := v.addresses.Learned(id, conf.Index)
	if newer && !v.leads() {
		return learned, true
	}
	if p, ok := conf.Peer(id); ok {
		return p.Addr, true
	}
	newest, _ := v.NewestKnown()
	if p, ok := newest.Peer(id); ok {
		return p.Addr, true
	}
	if addr, ok := v.member.ChangingAddr(id); ok {
		return addr, true
	}
	if learned != "" {
		return learned, true
	}
	for was := conf; was.Index > 0; was = v.log.ConfigurationAt(was.Index - 1) {
		if p, ok := was.Peer(id); ok {
			return p.Addr, true
		}
	}
	return "", false
}

// rememberAddr stores the address that a peer with an older log has reported for itself. The configured address takes
// precedence.
func (v *View) rememberAddr(id raft.PeerID, addr string) { v.addresses.Learn(id, addr, 0, 0) }

// adoptAddr stores the address that m's sender has reported for itself. The sender is the leader, or its log is at least
// as new as this member's, so addr overrides the configured address.
//
// If a probe has found the sender at another address, either the sender has moved again, or the probe has reached a
// clone. adoptAddr then probes the sender's addresses once more.
func (v *View) adoptAddr(m *raft.Message, addr string) {
	v.addresses.Learn(m.From, addr, m.Envelope.Incarnation, v.configuration().Index)
	if _, elsewhere := v.addresses.Relocated(m.From, addr); elsewhere {
		v.lookFor(m.From)
	}
}

// noteCandidateAddr stores the address in a vote request.
func (v *View) noteCandidateAddr(m *raft.Message, b *message.RequestVote) {
	if b.Last.Less(v.log.Last()) {
		v.rememberAddr(m.From, b.Addr)
	} else {
		v.adoptAddr(m, b.Addr)
	}
}

// The functions below try other addresses for peers that don't answer.

// TryRoute asks a peer to answer by the route r.
func (v *View) TryRoute(to raft.PeerID, r addresses.Route, salt uint64) {
	v.member.SendAt(to, r.There, &message.Locate{ID: r.ID(salt), Addr: r.Back})
}

// onLocate answers a Locate message, with which a peer tests whether it can reach this member at an address. The sender
// need not be in this member's configuration, which may be out of date.
func (v *View) onLocate(from raft.PeerID, b *message.Locate) {
	v.member.SendAt(from, b.Addr, &message.Located{ID: b.ID})
}

func (v *View) onLocated(m *raft.Message, b *message.Located) {
	wanted := v.fromWantedDataDir(m)
	for _, r := range v.searchRoutes(m.From) {
		if wanted && r.ID(0) == b.ID {
			v.Relocate(m.From, r.There)
			v.Relocate(v.o.ID, r.Back)
			v.member.Found(m.From)
		}
	}
}

// fromWantedDataDir reports whether m comes from the peer that this member looks for, and not from another process with
// that name, which may still run at an old address.
//
// A leader accepts any data directory, because it must also find peers whose disk was replaced. Other members may have
// an outdated configuration, so they also accept the directory of a leader or candidate that has reported its address.
func (v *View) fromWantedDataDir(m *raft.Message) bool {
	conf, incarnation := v.configuration(), m.Envelope.Incarnation
	reported := v.addresses.NewerIncarnation(m.From, conf.Index)
	return v.leads() || conf.Counts(m.From, incarnation) ||
		(reported != 0 && message.SameDataDir(incarnation, reported))
}

// SetHints replaces the alternative addresses to try for unreachable members. The list may include this member.
func (v *View) SetHints(hints []raft.Peer) {
	v.addresses.SetHints(hints)
	v.noteOwnMove()
}

// Relocate records that a member is reachable at addr.
func (v *View) Relocate(id raft.PeerID, addr string) {
	known, _ := v.knownAddress(id)
	listed, _ := v.configuration().Peer(id)
	v.addresses.Relocate(id, addr, known, listed.Addr)
	v.move.servedIndex = 0
}

// dropStoredRelocations forgets that a member has moved, once its new address is committed. Otherwise messages would
// still be redirected after the member has returned to its earlier address.
func (v *View) dropStoredRelocations() {
	v.addresses.DropRelocations(func(p raft.Peer) bool {
		conf := v.configuration()
		listed, _ := conf.Peer(p.ID)
		known, _ := v.knownAddress(p.ID)
		return conf.Index <= v.log.Commit() && listed.Addr == p.Addr && known == p.Addr
	})
}

// searchRoutes returns the address pairs to try for an unreachable peer: each possible address of the peer, combined
// with each possible reply address of this member. It returns nil if the only pair is that of the stored addresses.
func (v *View) searchRoutes(id raft.PeerID) []addresses.Route {
	choices := func(id raft.PeerID) []string {
		inUse, _ := v.Address(id)
		known, _ := v.knownAddress(id)
		// A member may have reported an outdated address for itself, so its stored address is always tried, unless that is
		// unconfirmed. If several addresses answer, the latest answer wins.
		stored, _ := v.configuration().Peer(id)
		all := v.addresses.Choices(id, stored.Addr, v.givenAddr(id), inUse, known)
		return slices.DeleteFunc(all, func(addr string) bool { return v.MustAvoid(id, addr) })
	}
	there, back := choices(id), choices(v.o.ID)
	if len(there) == 1 && len(back) == 1 && v.unconfirmedAddr(id) == "" {
		return nil
	}
	return addresses.Routes(there, back)
}

// Advance adapts to the addresses in the log, and reports whether a search for silent peers is due. A member without a leader
// then searches for the voters. A leader must call [View.SearchFollower] for each follower.
func (v *View) Advance() (searches bool) {
	v.followOwnMove()
	v.dropStoredRelocations()
	v.noteServed()
	if v.now < v.searchAt || !v.can(AddressProbes) {
		return false
	}
	v.searchAt = v.now + v.times.search
	if v.member.Leader() == "" && !v.member.Removed() {
		v.eachVoter(v.lookFor)
	}
	return true
}

// SearchFollower tries other addresses for a follower that is silent.
func (v *View) SearchFollower(id raft.PeerID, lastReply time.Duration) {
	// A follower that answers in place of its unconfirmed address must be found too, so that the address can be stored.
	stored := v.unconfirmedAddr(id)
	_, isFound := v.addresses.Relocated(id, stored)
	if v.now-lastReply >= v.times.search || (stored != "" && !isFound) {
		v.lookFor(id)
	}
}

func (v *View) lookFor(id raft.PeerID) {
	for _, r := range v.searchRoutes(id) {
		v.TryRoute(id, r, 0)
	}
}
