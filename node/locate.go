package node

import "github.com/jraft-go/jraft/raft"

// Locate gives this member hints about the current addresses of all members, itself included. They may come from a
// service registry or from package autopilot, and replace the previous hints. If a peer is unreachable, this member
// tries the hinted address, and switches to it once the peer answers there. So a group recovers even after a majority
// has changed its addresses.
//
// Locate does not block. It returns the members that have already answered at a new address, with that address. Write
// these addresses to the configuration soon, with [SetAddr]. Until then, a process that runs at the old address, on a
// copy of the moved member's data directory, can still vote.
func (n *Node) Locate(hints []raft.Peer) (moved []raft.Peer) { return n.replica.Locate(hints) }
