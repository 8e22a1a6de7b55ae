package discovery

import "github.com/jraft-go/jraft/raft"

// A member may have moved if it calls from an address that differs from its address in the configuration. The agent
// only passes the new address on. The core tries the address while the member is unreachable, and the leader stores the
// address once the member has answered there.
//
// The caller may instead run on a copy of the member's data directory. In a partition, the copy and the original could
// then each complete a majority. So a machine at a new address also calls its own configured address. If a machine with
// the same ID replies, the caller is a copy, and stops offering its address.

// Hints returns the members that say they are at other addresses than the configuration has.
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

// noteOriginal marks this data directory as a copy if another machine with the same ID replies from the member's listed
// address. If the reply carries this machine's own address, the machine has merely reached itself under the alias addr.
func (a *Agent) noteOriginal(addr string, c *Card) error {
	r := a.record
	twin := c.ID == r.ID && c.Addr != a.o.Self.Addr
	if !twin || r.Copy || !a.listed(raft.Peer{ID: r.ID, Addr: addr}) {
		return nil
	}
	r.Copy = true
	return a.save(r)
}
