package routecalls

import (
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// LeaderHint is the part of a [Request] in which package cluster records who leads the group that the client has named.
type LeaderHint struct {
	// Group is empty unless the client has named a group. It is read-only.
	Group string

	mu     sync.Mutex
	leader raft.PeerID
}

// Set records the leader.
func (h *LeaderHint) Set(leader raft.PeerID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leader = leader
}

// Leader returns the leader, or "" if the group has served no call of the request.
func (h *LeaderHint) Leader() raft.PeerID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leader
}
