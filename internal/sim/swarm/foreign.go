package swarm

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// MakeForeign restricts the run to the features that work in a group shared with another Raft library. It turns off
// client sessions, backup restores, leases, address changes, disk losses, and the detection of closed connections.
func (w *Swarm) MakeForeign() {
	w.Limits.Foreign = true
	w.Visitors, w.Leases, w.Hostile, w.Membership.Moves = 0, Leases{}, Hostile{}, 0
	for _, c := range []Class{
		Break, Noticed, Restore, BadBackup, LoseDisk, Suspend, SetClock, Forged,
	} {
		w.On[c] = false
	}
	// Send most client requests to the leader, because followers can't forward them in a group shared with another Raft
	// library.
	w.FollowLeader = max(w.FollowLeader, 0.7)
}

// ID returns the peer ID of the machine with the given index.
func (w *Swarm) ID(machine int) raft.PeerID {
	// In a group shared with another Raft library, a peer's ID is derived from its address.
	if w.Limits.Foreign {
		return raft.PeerID(fmt.Sprintf("m%d_1", machine))
	}
	return raft.PeerID(fmt.Sprintf("m%d", machine))
}
