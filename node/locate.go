package node

import "github.com/jraft-go/jraft/raft"

// Locate gives this member hints about the current addresses of the members, itself included, for instance from a
// service registry or from package autopilot. The list replaces the previous hints. While this member can't reach a
// peer, it also tries the hinted address, and uses it once the peer has answered there. So a group recovers even after
// a majority has changed its addresses.
//
// Locate does not wait. It returns the members that are already known to answer at an address that differs from the
// configuration, with their new addresses. Store the new addresses soon, with [SetAddr]. Until then, a copy of such a
// member's data directory can still vote from the old address.
func (n *Node) Locate(hints []raft.Peer) (moved []raft.Peer) { return n.replica.Locate(hints) }
