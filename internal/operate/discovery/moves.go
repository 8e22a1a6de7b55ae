package discovery

import "github.com/jraft-go/jraft/raft"

// This file handles members whose address has changed. If a member's discovery request carries an address other than
// its configured one, the agent passes the new address to the Raft core as a hint. The core tries the hint while the
// member is unreachable. Once the member answers there, the leader stores the address.
//
// The sender may instead be a second machine that runs on a copy of the member's data directory. In a partition, the
// copy and the original could then vote in two different majorities. So a machine at a new address also contacts its
// old address. If a machine with the same ID replies, the new machine is a copy, and stops advertising its address.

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

// noteOriginal detects that this machine runs on a copy of another machine's data directory, and saves that fact. The
// evidence is a reply c from this member's configured address, sent by another machine with the same ID. A reply that
// advertises this machine's own address does not count, because the machine has then reached itself through an alias.
func (a *Agent) noteOriginal(addr string, c *Card) error {
	r := a.record
	twin := c.ID == r.ID && c.Addr != a.o.Self.Addr
	if !twin || r.Copy || !a.listed(raft.Peer{ID: r.ID, Addr: addr}) {
		return nil
	}
	r.Copy = true
	return a.save(r)
}
