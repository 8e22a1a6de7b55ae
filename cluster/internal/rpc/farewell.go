package rpc

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// A request that is in flight when its peer's transport closes has an unknown outcome. So an endpoint that closes
// first makes sure that there is no such request:
//
//  1. It refuses new requests, and answers those that it has admitted.
//  2. It sends a farewell to its callers, and repeats the farewell in each acknowledgement.
//  3. A caller sends no more requests. It acknowledges the farewell once it has the refusals for those in flight.
//
// The caller must hold Endpoint.mu for the functions in this file.

// sendFarewells tells the peers that may send requests to stop, and waits for their acknowledgements.
func (e *Endpoint) sendFarewells() {
	e.leaving = true
	var told []*link
	for _, l := range e.links {
		if l.proven || e.now < l.mayCallUntil {
			l.notify(kindFarewell, 0)
			told = append(told, l)
		}
	}
	e.linger(func() bool { return slices.ContainsFunc(told, (*link).sending) })
}

// takeFarewell fails the requests that are not completely sent yet. New requests wait until the peer acknowledges a
// later batch without a farewell, which means that it has restarted.
func (l *link) takeFarewell() {
	l.proven, l.mayCallUntil = false, 0
	l.leavingUntil, l.lastBeforeFarewell = l.e.now+patienceTicks, l.stamp.number
	for _, c := range l.e.calls {
		if c.link == l && !c.allTaken {
			l.e.giveUp(c, raft.ErrStopped)
		}
	}
}

// hasRequestsInFlight reports whether a part of a request is sent, but not acknowledged.
func (l *link) hasRequestsInFlight() bool {
	for f := range l.flights {
		if slices.ContainsFunc(f.parts, func(o *outgoing) bool { return o.kind == kindRequest }) {
			return true
		}
	}
	return false
}
