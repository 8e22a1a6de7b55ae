package replica

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member"
)

// A state must be pinned at the very entry that begins a comparison, so a digest can't wait in a
// queue without holding up commands. Instead, a member needs a permit to ask for a comparison.
const (
	// maxComparisons is how many comparisons the members of a Host may have asked for at a time.
	maxComparisons = 4
	// comparisonPatience is how long one of them keeps its permit, so that digests that hang don't
	// hold up other groups.
	comparisonPatience = time.Minute
	// maxHostDigests bounds the pinned states of a Host, since other Hosts ask, too. A member that
	// finds no place is left out of that comparison.
	maxHostDigests = 16
)

// comparisons is the budget of a Host for comparing states.
type comparisons struct {
	permits chan struct{} // one element for each that is taken
	pinned  atomic.Int32
}

// pin takes a place for a state, and reports whether there was one.
func (c *comparisons) pin() bool {
	if c.pinned.Add(1) <= maxHostDigests {
		return true
	}
	c.unpin()
	return false
}

func (c *comparisons) unpin() { c.pinned.Add(-1) }

// permitRequest is a member's request for a permit to compare states, or the permit itself.
type permitRequest struct {
	withdrawn chan struct{}
	ended     atomic.Bool
}

// paceComparisons asks for a permit when this member wants a comparison, and gives it back when the
// comparison is over.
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

// takePermit lets the member ask for a comparison while it has one of the Host's permits.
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
