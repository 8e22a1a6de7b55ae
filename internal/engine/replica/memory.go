package replica

import (
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/engine/shard"
)

const (
	// hostCacheBytes bounds the committed entries that all members of a Host keep in memory, for
	// followers and state machines that lag. The rest is read from the disk again.
	hostCacheBytes = 128 << 20
	// minApplyBytes is what a state machine is given at a time when that is used up.
	minApplyBytes = 64 << 10
	// cacheUnit is what the budget is charged in, so that most turns need not touch it.
	cacheUnit = 4 << 10
)

// sharedMemory is the memory that the members of a Host have in common.
type sharedMemory struct {
	cache     *engine.Budget // nil: the replica is alone
	waiters   sync.Pool      // of *waiter
	readCalls sync.Pool      // of *readCall
}

// memory is what a loop knows of the memory that its member holds.
type memory struct {
	charged  int64         // to sharedMemory.cache
	applied  bool          // the applier has had work since it was shrunk
	shrinkAt time.Duration // 0: there was no turn since the member was shrunk
}

// noteApplied postpones the shrinking.
func (m *memory) noteApplied() { m.applied, m.shrinkAt = true, 0 }

// manageMemory ends a turn. It returns when the member needs another one, to free its buffers.
func (l *loop) manageMemory(now time.Duration) time.Duration {
	m, mode := &l.memory, l.replica.host.mode
	defer mode.trimCache(l)
	if m.shrinkAt == 0 { // even an idle turn leaves lists behind, see core.Core.Take
		m.shrinkAt = now + mode.settings().shrinkAfter
	}
	if now < m.shrinkAt && !l.member.Asleep() {
		return m.shrinkAt
	}
	if l.stale { // shrink in the turn that publishes, or each would keep calling for the other
		return shard.Never
	}
	l.member.Shrink()
	if m.applied {
		l.replica.applier.Shrink()
	}
	m.applied, m.shrinkAt = false, 0
	return shard.Never
}

// affordCache charges the Host's budget for the entries that the member keeps, and reports whether
// it could. An entry that was received keeps its whole frame alive, with those of other groups.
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

// releaseCache returns the share of a member that has ended.
func (l *loop) releaseCache() { l.replica.host.memory.cache.Release(l.memory.charged) }
