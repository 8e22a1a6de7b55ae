package node

import "github.com/jraft-go/jraft/raft"

// Locate tells this member where the members may be now, itself included, as a service registry or
// package autopilot knows it. The list replaces the one before. While this member does not reach
// another one, it tries that address too, and uses it once that member has answered there. So a
// group serves again after a majority has moved.
//
// Locate does not wait. It returns the members that are known by now to answer at other addresses
// than the configuration has, with those addresses. Store them soon, with [SetAddr]: until then a
// copy of such a member's directory counts at the old address, too.
func (n *Node) Locate(hints []raft.Peer) (moved []raft.Peer) { return n.replica.Locate(hints) }
