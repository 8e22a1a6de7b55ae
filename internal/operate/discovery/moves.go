package discovery

import "github.com/jraft-go/jraft/raft"

// This file handles members whose address has changed. The agent learns the new address from a discovery request. The
// Raft core tries it while the member is unreachable, and the leader stores it once the member answers there.
//
// A clone of a member also looks like an address change, and would let the member vote twice. So a machine at a new
// address contacts its old address. If the original replies there, the clone stops advertising its address.

// Hints returns the members that advertise an address other than their configured one, each with its new address.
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
	return list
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
