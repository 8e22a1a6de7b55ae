package engine

import "sync/atomic"

// Budget is a number of bytes that members share. A member gets more only while it holds no more
// than is left. So those that are stuck leave room for the others, and a busy one among thousands
// of idle ones still gets half. A nil budget has no limit.
type Budget struct {
	limit int64
	used  atomic.Int64
}

// NewBudget returns a budget of that many bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// Take reports whether a member that holds some bytes gets more.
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

// Release undoes Take.
func (b *Budget) Release(bytes int64) {
	if b != nil && bytes != 0 {
		b.used.Add(-bytes)
	}
}

// Used returns what all members hold together.
func (b *Budget) Used() int64 { return b.used.Load() }
