package replica

import "github.com/jraft-go/jraft/raft"

// What follows is asked for each call that package cluster routes, so it takes no lock.

// Settled reports whether the member is a voter that has applied something, and has not diverged.
func (r *Replica) Settled() bool {
	v := r.view.Load()
	return !v.Removed && v.Configuration.IsVoter(r.opts.ID) && r.applied.Load() > 0 &&
		r.Sound() == nil
}

// SeemsDown reports whether the Host of a peer sends no heartbeats, or says that it is stalled.
func (h *Host) SeemsDown(peer raft.PeerID) bool { return h.liveness.table.Down(peer) }
