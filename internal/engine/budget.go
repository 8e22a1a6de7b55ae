package engine

import "sync/atomic"

// Budget is a memory limit, in bytes, that members share. An allocation succeeds only if it leaves at least as many
// bytes free as the allocating member already uses. So a stuck member can't exhaust the budget, while a single busy
// member can still use half of it. A nil Budget has no limit.
type Budget struct {
	limit int64
	used  atomic.Int64
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// Take tries to reserve additional bytes for a member, and reports whether it did. The arguments are the bytes that the
// member has already reserved, and the bytes to add.
func (b *Budget) Take(held, more int64) bool {
	for b != nil {
		used := b.used.Load()
		if held > b.limit-used-more {
			return false
		}
		if b.used.CompareAndSwap(used, used+more) {
			break
		}
	}
	return true
}

// Fits reports whether [Budget.Take] could reserve the additional bytes now. It reserves nothing.
func (b *Budget) Fits(held, more int64) bool { return b == nil || held <= b.limit-b.Used()-more }

// Free returns the bytes that are not charged. It is negative if [Budget.Charge] has overdrawn the budget.
func (b *Budget) Free() int64 { return b.limit - b.Used() }

// Charge adds bytes to the budget's use, even if they don't fit.
func (b *Budget) Charge(bytes int64) { b.Release(-bytes) }

// Release returns bytes to the budget.
func (b *Budget) Release(bytes int64) {
	if b != nil && bytes != 0 {
		b.used.Add(-bytes)
	}
}

// Used returns the total number of bytes that are charged to the budget.
func (b *Budget) Used() int64 { return b.used.Load() }
