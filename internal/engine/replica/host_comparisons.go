package replica

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member"
)

// Members check their consistency by comparing digests of their states. Each member must capture its state exactly at
// the entry that starts the comparison, so a digest can't wait in a queue without blocking commands. Instead, the load
// is limited at the source: a member needs a permit from its Host to start a comparison.
const (
	// maxComparisons limits the state comparisons that the members of a Host may have started at the same time.
	maxComparisons = 4
	// comparisonPatience is how long a member may keep its permit, so that a digest that hangs does not block other
	// groups.
	comparisonPatience = time.Minute
	// maxHostDigests limits the states that a Host has captured for digests, because other Hosts start comparisons too.
	// A member that would exceed the limit does not take part in that comparison.
	maxHostDigests = 16
)

// comparisons limits the concurrent state comparisons of a Host.
type comparisons struct {
	permits chan struct{} // a semaphore, with one element for each permit in use
	pinned  atomic.Int32
}

// pin counts one more captured state. It returns false if that would exceed maxHostDigests.
func (c *comparisons) pin() bool {
	if c.pinned.Add(1) <= maxHostDigests {
		return true
	}
	c.unpin()
	return false
}

func (c *comparisons) unpin() { c.pinned.Add(-1) }

// permitRequest tracks a member's permit to start a state comparison, from the request until the release.
type permitRequest struct {
	withdrawn chan struct{}
	ended     atomic.Bool
}

// paceComparisons requests a permit when this member wants to start a state comparison, and releases the permit when
// the comparison is over.
func (l *loop) paceComparisons() {
	if l.replica.host.comparisons.permits == nil {
		return
	}
	wanted, running := l.member.Comparison()
	if r := l.permitRequest; r != nil && (!wanted && !running || r.ended.Load()) {
		close(r.withdrawn)
		l.permitRequest = nil
	}
	if wanted && l.permitRequest == nil {
		r := &permitRequest{withdrawn: make(chan struct{})}
		l.permitRequest = r
		l.replica.verifier.running.Go(func() { l.replica.takePermit(r) })
	}
}

// takePermit waits for one of the Host's comparison permits, and grants it to the member until the request is withdrawn
// or comparisonPatience has passed.
func (r *Replica) takePermit(t *permitRequest) {
	permits := r.host.comparisons.permits
	select {
	case permits <- struct{}{}:
	case <-t.withdrawn:
		return
	case <-r.ending:
		return
	}
	r.verifier.update(r, func(v *member.Verifying) { v.Permits++ })
	select {
	case <-time.After(comparisonPatience):
	case <-t.withdrawn:
	case <-r.ending:
	}
	t.ended.Store(true)
	r.verifier.update(r, func(v *member.Verifying) { v.Permits-- })
	<-permits
}
