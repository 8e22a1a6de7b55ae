package replica

import (
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/engine/shard"
)

const (
	// hostCacheBytes limits the committed entries that all members of a Host cache for lagging followers and state
	// machines. Entries beyond that are read from disk again.
	hostCacheBytes = 128 << 20
	// minApplyBytes is the size of an apply batch while the Host's cache budget is exhausted.
	minApplyBytes = 64 << 10
	// cacheUnit is the granularity at which the cache budget is charged, so that most turns need not update it.
	cacheUnit = 4 << 10
)

// sharedMemory is the memory that the members of a Host have in common.
type sharedMemory struct {
	cache     *engine.Budget // nil for a standalone replica
	waiters   sync.Pool      // holds *waiter
	readCalls sync.Pool      // holds *readCall
}

// memory tracks a member's share of the cache budget, and when to free its buffers.
type memory struct {
	charged  int64         // the bytes that are charged to sharedMemory.cache
	applied  bool          // the applier has had work since its buffers were last freed
	shrinkAt time.Duration // when to free the buffers, or 0 if that is not scheduled
}

// noteApplied records that the applier has work, which postpones freeing the buffers.
func (m *memory) noteApplied() { m.applied, m.shrinkAt = true, 0 }

// manageMemory runs at the end of a turn, and frees the buffers of an idle member. It returns when the member needs
// another turn to do that.
func (l *loop) manageMemory(now time.Duration) time.Duration {
	m, mode := &l.memory, l.replica.host.mode
	if l.replica.host.memory.cache != nil {
		defer l.member.TrimCache(l.affordCache)
	}
	if m.shrinkAt == 0 { // even an idle turn allocates buffers, see core.Core.Take
		m.shrinkAt = now + mode.settings().shrinkAfter
	}
	if now < m.shrinkAt && !l.member.Asleep() {
		return m.shrinkAt
	}
	// Don't shrink before the pending status is published. Otherwise shrinking and publishing would keep scheduling
	// each other.
	if l.stale {
		return shard.Never
	}
	l.member.Shrink()
	if m.applied {
		l.replica.applier.Shrink()
	}
	m.applied, m.shrinkAt = false, 0
	return shard.Never
}

// affordCache charges the Host's budget for the member's cached entries, and reports whether they fit. A received entry
// keeps its whole network frame in memory, including the entries of other groups.
func (l *loop) affordCache(bytes int) bool {
	budget, m := l.replica.host.memory.cache, &l.memory
	size := int64(bytes) / cacheUnit * cacheUnit
	switch {
	case size <= m.charged:
		budget.Release(m.charged - size)
	case !budget.Take(m.charged, size-m.charged):
		return false
	}
	m.charged = size
	return true
}

// releaseCache returns a stopped member's share of the cache budget.
func (l *loop) releaseCache() { l.replica.host.memory.cache.Release(l.memory.charged) }
