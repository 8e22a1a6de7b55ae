package engine

import "sync/atomic"

// Budget is a memory limit, in bytes, that members share. A member may take more only if the amount that it already
// holds does not exceed what would remain free. So a stuck member leaves space for the others, and a single busy member
// can still use half of the budget. A nil Budget has no limit.
type Budget struct {
	limit int64
	used  atomic.Int64
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// Take charges more bytes to the budget, and reports whether they fit. held is the amount that the member already
// holds.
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

// Fits reports whether Take would succeed now.
func (b *Budget) Fits(held, more int64) bool { return b == nil || held <= b.limit-b.Used()-more }

// Release returns bytes to the budget.
func (b *Budget) Release(bytes int64) {
	if b != nil && bytes != 0 {
		b.used.Add(-bytes)
	}
}

// Used returns the total number of bytes that are charged to the budget.
func (b *Budget) Used() int64 { return b.used.Load() }
