package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Drains holds the callbacks between a cluster and the autopilot of its directory group, the Raft group that stores the
// catalog of groups. The autopilot asks which members are drained and so should not vote, and whether this process
// needs the leader. It also reports the machines that peer discovery has reached.
//
// The autopilot embeds Drains. Drains has no exported method, so it adds nothing to the autopilot's API.
type Drains struct {
	drained     atomic.Pointer[func(raft.PeerID) bool]
	needsLeader atomic.Pointer[func() bool]
	met         atomic.Pointer[func(raft.PeerID)]
}

func (d *Drains) drains() *Drains { return d }

// DrainsHolder is whatever embeds [Drains].
type DrainsHolder interface{ drains() *Drains }

// SetDrained sets the function that [Drained] calls.
func SetDrained(h DrainsHolder, f func(raft.PeerID) bool) { h.drains().drained.Store(&f) }

// Drained reports whether a member is drained. By default none is.
func Drained(h DrainsHolder, id raft.PeerID) bool {
	f := h.drains().drained.Load()
	return f != nil && (*f)(id)
}

// SetNeedsLeader sets the function that [NeedsLeader] calls.
func SetNeedsLeader(h DrainsHolder, f func() bool) { h.drains().needsLeader.Store(&f) }

// NeedsLeader reports in needs whether the process can't work until it reaches the leader. directory is true if the
// pilot's group is the directory group of a cluster.
func NeedsLeader(h DrainsHolder) (needs, directory bool) {
	f := h.drains().needsLeader.Load()
	return f != nil && (*f)(), f != nil
}

// SetMet sets the function that [Met] calls. It must not block.
func SetMet(h DrainsHolder, f func(raft.PeerID)) { h.drains().met.Store(&f) }

// Met calls the callback set by [SetMet], if any, to announce that peer discovery has exchanged a message with the peer
// id.
func Met(h DrainsHolder, id raft.PeerID) {
	if f := h.drains().met.Load(); f != nil {
		(*f)(id)
	}
}
