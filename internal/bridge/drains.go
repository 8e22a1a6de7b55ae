package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Drains holds the callbacks between a cluster and the autopilot of its directory group: which members should not vote,
// whether the process needs the leader, and which machines discovery has reached. The pilot embeds it. It has no
// exported method, so it adds nothing to the pilot's API.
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

// Met reports that discovery has exchanged a message with a machine.
func Met(h DrainsHolder, id raft.PeerID) {
	if f := h.drains().met.Load(); f != nil {
		(*f)(id)
	}
}
