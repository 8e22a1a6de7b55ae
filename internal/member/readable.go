package member

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/clock"
	"github.com/jraft-go/jraft/raft"
)

// Readable shares the newest [core.Readable], the lease and the staleness bound for local reads, with other goroutines
// without a lock. Readers check for expiry themselves, because the publishing goroutine may be delayed.
//
// Invariant: any mix of old and new fields that a reader can see was true at some moment since its read began. The
// order of the atomic operations ensures this. Publish stores each index (committed, freshIndex) before the matching
// time (leaseEnd, freshAt). After a clock jump, it clears both times before it stores the new wallOffset. Readers load
// wallOffset first, then the time, and then the index.
type Readable struct {
	tolerance  atomic.Int64
	wallOffset atomic.Int64
	leaseEnd   atomic.Int64
	committed  atomic.Uint64
	freshAt    atomic.Int64
	freshIndex atomic.Uint64
}

// Start sets the clock tolerance. Call it before any other method, and whenever the tolerance changes.
func (r *Readable) Start(tolerance time.Duration) { r.tolerance.Store(int64(tolerance)) }

// Tolerance returns how far the wall clock may deviate from the monotonic clock. See [core.Core.ClockTolerance].
func (r *Readable) Tolerance() time.Duration { return time.Duration(r.tolerance.Load()) }

// Publish must be called for each output of the core, before any other part of that output is executed.
func (r *Readable) Publish(now *core.Readable) {
	if !clock.Agree(r.wallOffset.Load(), now.WallOffset, r.Tolerance()) { // the clock has jumped
		r.leaseEnd.Store(0)
		r.freshAt.Store(0)
	}
	r.wallOffset.Store(now.WallOffset)
	r.committed.Store(uint64(now.Committed))
	r.leaseEnd.Store(int64(now.LeaseEnd))
	// Don't clear r.freshIndex when r.freshAt is cleared. A concurrent reader may have just loaded the old time, and
	// still needs the index that goes with it.
	if now.Fresh.At != 0 {
		r.freshIndex.Store(uint64(now.Fresh.Index))
	}
	r.freshAt.Store(int64(now.Fresh.At))
}

// Lease reports whether this member has a valid lease, and returns the index that a linearizable read must wait for.
// The caller must read both clocks after the read has begun.
func (r *Readable) Lease(now time.Duration, wall time.Time) (raft.Index, bool) {
	offset := r.wallOffset.Load()
	end := r.leaseEnd.Load()
	committed := raft.Index(r.committed.Load())
	return committed, int64(now) < end && r.agree(offset, now, wall)
}

// Within returns the index that a read must wait for to see every write that was acknowledged at least d ago. It
// returns false if no such index is known.
func (r *Readable) Within(d, now time.Duration, wall time.Time) (raft.Index, bool) {
	offset := r.wallOffset.Load()
	at := time.Duration(r.freshAt.Load())
	index := raft.Index(r.freshIndex.Load())
	return index, at != 0 && now-at <= d && r.agree(offset, now, wall)
}

func (r *Readable) agree(offset int64, now time.Duration, wall time.Time) bool {
	return clock.Agree(offset, wall.UnixNano()-int64(now), r.Tolerance())
}

// LeaseLeft returns the remaining duration of the lease, or 0 if there is no lease.
func (r *Readable) LeaseLeft(now time.Duration) time.Duration {
	return max(time.Duration(r.leaseEnd.Load())-now, 0)
}

// Committed returns the commit index. On a leader it is never behind the commit index that a follower has been sent.
func (r *Readable) Committed() raft.Index { return raft.Index(r.committed.Load()) }
