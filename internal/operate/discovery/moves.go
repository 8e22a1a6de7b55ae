package discovery

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file handles members whose address has changed. The agent learns the new address from a discovery request. The
// Raft core tries it while the member is unreachable, and the leader stores it once the member answers there.
//
// A clone of a member also looks like an address change, and would let the member vote twice. So a machine at a new
// address contacts its old address. If the original replies there, the clone stops advertising its address.
//
// A clone of the whole group must not contact the original at all (internal/core/roster/copies.go). So a machine that has moved calls
// no configured address, not even its own, until its seeds have led it to a member that has not moved.

// Hints returns the members that advertise an address other than their configured one, each with its new address. It also
// returns the members that are known not to have moved, if this member would otherwise avoid their addresses.
func (a *Agent) Hints() (list []raft.Peer) {
	if a.member == nil {
		return nil
	}
	add := func(c *Card) {
		listed, member := a.member.Configuration.Peer(c.ID)
		if member && listed.Addr != c.Addr && !c.Copy && (c.HasLog || c.Running) {
			list = append(list, c.Peer())
		}
	}
	add(new(a.card()))
	for i := range a.callers {
		if c := &a.callers[i].Card; c.ID != a.o.Self.ID {
			add(c)
		}
	}
	// Wait for the end of the next round, in which the original answers if this machine is a clone.
	if !a.record.Copy && a.round > a.unmovedFrom+1 {
		list = append(list, slices.DeleteFunc(slices.Clone(a.unmoved), func(p raft.Peer) bool { return !a.listed(p) })...)
	}
	return list
}

// avoids reports whether a member's configured address must not be called.
func (a *Agent) avoids(p raft.Peer) bool {
	return a.member != nil && slices.Contains(a.member.Avoided, raft.Peer{ID: p.ID, Addr: p.Addr})
}

// noteUnmoved records that a member has spoken from its configured address, if this member avoids that address.
func (a *Agent) noteUnmoved(p raft.Peer) {
	if p.ID == a.o.Self.ID || !a.avoids(p) || slices.Contains(a.unmoved, p) {
		return
	}
	if len(a.unmoved) == 0 {
		a.unmovedFrom = a.round
	}
	a.unmoved = append(a.unmoved, p)
}

// noteOriginal records that this machine is a clone, if the reply c shows that another machine with the same ID runs at
// the member's configured address. It ignores this machine's own replies, which can arrive through an address alias.
func (a *Agent) noteOriginal(addr string, c *Card) error {
	r := a.record
	twin := c.ID == r.ID && c.Addr != a.o.Self.Addr
	if !twin || r.Copy || !a.listed(raft.Peer{ID: r.ID, Addr: addr}) {
		return nil
	}
	r.Copy = true
	return a.save(r)
}
