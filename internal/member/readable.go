package member

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/clock"
	"github.com/jraft-go/jraft/raft"
)

// Readable is the newest [core.Readable], for concurrent readers. They check it against the clocks
// at the moment of the read, because the goroutine that publishes it may be late.
//
// Invariant: after a jump of the clock, Publish clears leaseEnd and freshAt before it stores the
// new wallOffset. It stores committed before leaseEnd, and freshIndex before freshAt. Lease and
// Within load wallOffset first, then the time, then its index. So each combination of old and new
// values that a reader can see was true at some moment since it began.
type Readable struct {
	tolerance  atomic.Int64
	wallOffset atomic.Int64
	leaseEnd   atomic.Int64
	committed  atomic.Uint64
	freshAt    atomic.Int64
	freshIndex atomic.Uint64
}

// Start must be called before anything else, and when the tolerance has changed.
func (r *Readable) Start(tolerance time.Duration) { r.tolerance.Store(int64(tolerance)) }

// Tolerance is [core.Core.ClockTolerance].
func (r *Readable) Tolerance() time.Duration { return time.Duration(r.tolerance.Load()) }

// Publish must be called with each output, before anything else of it is carried out.
func (r *Readable) Publish(now *core.Readable) {
	if !clock.Agree(r.wallOffset.Load(), now.WallOffset, r.Tolerance()) { // a jump, not a drift
		r.leaseEnd.Store(0)
		r.freshAt.Store(0)
	}
	r.wallOffset.Store(now.WallOffset)
	r.committed.Store(uint64(now.Committed))
	r.leaseEnd.Store(int64(now.LeaseEnd))
	if now.Fresh.At != 0 { // else a reader that has loaded the old time needs the old index
		r.freshIndex.Store(uint64(now.Fresh.Index))
	}
	r.freshAt.Store(int64(now.Fresh.At))
}

// Lease returns the index from which on the state is linearizable, if this member has a lease. Both
// clocks are read by the caller, after the read has begun.
func (r *Readable) Lease(now time.Duration, wall time.Time) (raft.Index, bool) {
	offset := r.wallOffset.Load()
	end := r.leaseEnd.Load()
	committed := raft.Index(r.committed.Load())
	return committed, int64(now) < end && r.agree(offset, now, wall)
}

// Within returns the index from which on the state has everything that was acknowledged up to d
// ago. It returns false if no such index is known.
func (r *Readable) Within(d, now time.Duration, wall time.Time) (raft.Index, bool) {
	offset := r.wallOffset.Load()
	at := time.Duration(r.freshAt.Load())
	index := raft.Index(r.freshIndex.Load())
	return index, at != 0 && now-at <= d && r.agree(offset, now, wall)
}

func (r *Readable) agree(offset int64, now time.Duration, wall time.Time) bool {
	return clock.Agree(offset, wall.UnixNano()-int64(now), r.Tolerance())
}

// LeaseLeft returns how much is left of the lease; 0: there is none.
func (r *Readable) LeaseLeft(now time.Duration) time.Duration {
	return max(time.Duration(r.leaseEnd.Load())-now, 0)
}
