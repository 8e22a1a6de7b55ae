package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Drains holds the callbacks that a cluster gives to the autopilot, which manages the members of the cluster's metadata
// group. Through them, the autopilot asks which processes are being emptied of replicas and so should not vote, and
// whether this process is waiting for the leader. It also reports the peers that it has discovered.
//
// The autopilot embeds Drains. Drains has no exported method, so it adds nothing to the autopilot's API.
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

// NeedsLeader reports whether this process is unable to work until it reaches the group's leader. The second result is
// true if h belongs to a cluster's directory group, which stores the catalog of groups. For other groups both results
// are false.
func NeedsLeader(h DrainsHolder) (needs, directory bool) {
	f := h.drains().needsLeader.Load()
	return f != nil && (*f)(), f != nil
}

// SetMet registers f to be called whenever peer discovery has exchanged a message with a peer; see [Met]. f must not
// block.
func SetMet(h DrainsHolder, f func(raft.PeerID)) { h.drains().met.Store(&f) }

// Met calls the callback set by [SetMet], if any, to announce that peer discovery has exchanged a message with the peer
// id.
func Met(h DrainsHolder, id raft.PeerID) {
	if f := h.drains().met.Load(); f != nil {
		(*f)(id)
	}
}
