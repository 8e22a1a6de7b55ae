package swarm

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// MakeForeign turns off the features that a group with members of another Raft library lacks: sessions, restores of
// backups, leases, members that move, and disks that are replaced without a change of the membership. Members of such a
// group also don't notice when a connection ends.
func (w *Swarm) MakeForeign() {
	w.Limits.Foreign = true
	w.Visitors, w.Leases, w.Hostile, w.Membership.Moves = 0, Leases{}, Hostile{}, 0
	for _, c := range []Class{
		Break, Noticed, Restore, BadBackup, LoseDisk, Suspend, SetClock, Forged,
	} {
		w.On[c] = false
	}
	// Send most client requests to the leader, because followers can't forward commands in another library's protocol.
	w.FollowLeader = max(w.FollowLeader, 0.7)
}

// ID returns the id of a machine.
func (w *Swarm) ID(machine int) raft.PeerID {
	// Use the ID that the other Raft library would derive from the machine's address.
	if w.Limits.Foreign {
		return raft.PeerID(fmt.Sprintf("m%d_1", machine))
	}
	return raft.PeerID(fmt.Sprintf("m%d", machine))
}
