package member

import (
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/clock"
	"github.com/jraft-go/jraft/raft"
)

// Readable lets any goroutine check, without a lock, whether this member may serve a lease read or a bounded-staleness
// read. The event loop publishes the data. Readers check for expiry themselves, because the event loop may be delayed.
//
// Invariant: a reader may see a mix of old and new fields, but every such mix was valid at some moment during its read.
// The order of the atomic operations ensures this. Publish stores r.committed before r.leaseEnd, and r.freshIndex
// before r.freshAt. After a clock jump, it clears r.leaseEnd and r.freshAt before it stores r.wallOffset. Readers load
// r.wallOffset first, then r.leaseEnd or r.freshAt, and then the matching index.
type Readable struct {
	tolerance  atomic.Int64
	wallOffset atomic.Int64
	leaseEnd   atomic.Int64
	committed  atomic.Uint64
	freshAt    atomic.Int64
	freshIndex atomic.Uint64
}

// Start sets how far the wall clock may deviate from the monotonic clock before leases are distrusted. Call it before
// any other method, and whenever the tolerance changes.
func (r *Readable) Start(tolerance time.Duration) { r.tolerance.Store(int64(tolerance)) }

// Tolerance returns how far the wall clock may deviate from the monotonic clock. See [core.Core.ClockTolerance].
func (r *Readable) Tolerance() time.Duration { return time.Duration(r.tolerance.Load()) }

// Publish makes the current lease and commit index visible to readers in other goroutines. Call it for each output of
// the Raft core, before executing any other part of that output.
func (r *Readable) Publish(now *core.Readable) {
	// If the clock has jumped, neither the lease nor the staleness bound can be trusted.
	if !clock.Agree(r.wallOffset.Load(), now.WallOffset, r.Tolerance()) {
		r.leaseEnd.Store(0)
		r.freshAt.Store(0)
	}
	r.wallOffset.Store(now.WallOffset)
	r.committed.Store(uint64(now.Committed))
	r.leaseEnd.Store(int64(now.LeaseEnd))
	// Keep r.freshIndex when r.freshAt is being cleared. A concurrent reader may have loaded the old r.freshAt, and
	// still needs the matching index.
	if now.Fresh.At != 0 {
		r.freshIndex.Store(uint64(now.Fresh.Index))
	}
	r.freshAt.Store(int64(now.Fresh.At))
}

// Lease reports whether this member has a valid leader lease, and returns the index that a linearizable read must wait
// for. The arguments are the monotonic time and the wall time. Both must be sampled after the read request has arrived.
func (r *Readable) Lease(now time.Duration, wall time.Time) (raft.Index, bool) {
	offset := r.wallOffset.Load()
	end := r.leaseEnd.Load()
	committed := raft.Index(r.committed.Load())
	return committed, int64(now) < end && r.agree(offset, now, wall)
}

// Within returns the read index for a read that may be stale by at most d. Once that index is applied, the state has
// every write that was acknowledged before now-d. Within returns false if no such index is known.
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

// Committed returns the commit index. A leader updates this value before it sends the index to any follower.
func (r *Readable) Committed() raft.Index { return raft.Index(r.committed.Load()) }
