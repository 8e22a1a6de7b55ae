package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Drains tells the autopilot of a cluster's directory which members should not vote. The pilot
// embeds it, and it has no exported method, so it adds nothing to the pilot's API.
type Drains struct {
	drained atomic.Pointer[func(raft.PeerID) bool]
}

func (d *Drains) drains() *Drains { return d }

// DrainsHolder is whatever embeds [Drains].
type DrainsHolder interface{ drains() *Drains }

// SetDrained sets the function that [Drained] asks.
func SetDrained(h DrainsHolder, f func(raft.PeerID) bool) { h.drains().drained.Store(&f) }

// Drained reports whether a member is drained. By default none is.
func Drained(h DrainsHolder, id raft.PeerID) bool {
	f := h.drains().drained.Load()
	return f != nil && (*f)(id)
}
