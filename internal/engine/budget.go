package engine

import "sync/atomic"

// Budget is a memory limit, in bytes, that members share. A member may take more only if the amount that it already
// holds does not exceed what would remain free. So stuck members leave space for the others, and one busy member among
// thousands of idle ones still gets half. A nil Budget has no limit.
type Budget struct {
	limit int64
	used  atomic.Int64
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// Take charges more bytes to the budget for a member that already holds held bytes. It reports whether it succeeded.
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
