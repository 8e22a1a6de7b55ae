package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Drains holds the callbacks with which package autopilot calls package cluster: [Drained], [NeedsLeader] and [Met].
// For example, the autopilot asks whether a process is being emptied of replicas, and so should not vote.
//
// Drains has no exported method, so the autopilot can embed it without adding to its public API.
type Drains struct {
	drained     atomic.Pointer[func(raft.PeerID) bool]
	needsLeader atomic.Pointer[func() bool]
	met         atomic.Pointer[func(raft.PeerID)]
}

func (d *Drains) drains() *Drains { return d }

// DrainsHolder is implemented by any type that embeds [Drains].
type DrainsHolder interface{ drains() *Drains }

// SetDrained sets the function that [Drained] calls.
func SetDrained(h DrainsHolder, f func(raft.PeerID) bool) { h.drains().drained.Store(&f) }

// Drained reports whether the process id is being emptied of its replicas, and so should not vote. It returns false
// until [SetDrained] is called.
func Drained(h DrainsHolder, id raft.PeerID) bool {
	f := h.drains().drained.Load()
	return f != nil && (*f)(id)
}

// SetNeedsLeader sets the function that [NeedsLeader] calls.
func SetNeedsLeader(h DrainsHolder, f func() bool) { h.drains().needsLeader.Store(&f) }

// NeedsLeader reports whether this process is waiting for the leader of the Raft group that stores the cluster's
// catalog. The second result is false if h does not manage that group.
func NeedsLeader(h DrainsHolder) (needs, directory bool) {
	f := h.drains().needsLeader.Load()
	return f != nil && (*f)(), f != nil
}

// SetMet registers f to be called whenever peer discovery has exchanged a message with a peer; see [Met]. f must not
// block.
func SetMet(h DrainsHolder, f func(raft.PeerID)) { h.drains().met.Store(&f) }

// Met announces that discovery has exchanged a message with the given peer. It calls the [SetMet] callback, if any.
func Met(h DrainsHolder, id raft.PeerID) {
	if f := h.drains().met.Load(); f != nil {
		(*f)(id)
	}
}
