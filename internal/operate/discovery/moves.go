package discovery

import "github.com/jraft-go/jraft/raft"

// A member that calls from another address than the configuration has may have moved. The agent
// only passes the address on: the core tries it while it misses that member, and the leader stores
// it once the member has answered there.
//
// The caller may also run on a copy of the member's data directory, and in a partition each of the two could complete a
// majority. So such a machine also calls its own listed address. If the reply has its own ID, it is a copy, and stops
// offering its address.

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
// address. A reply with this machine's own address only means that addr is an alias.
func (a *Agent) noteOriginal(addr string, c *Card) error {
	r := a.record
	twin := c.ID == r.ID && c.Addr != a.o.Self.Addr
	if !twin || r.Copy || !a.listed(raft.Peer{ID: r.ID, Addr: addr}) {
		return nil
	}
	r.Copy = true
	return a.save(r)
}
