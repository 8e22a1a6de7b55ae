package btree

import (
	"hash/maphash"
	"sync/atomic"
)

var traceSeed = maphash.MakeSeed()

// BeginTrace starts to hash the keys that are written, or passed to [Tree.Reach]. It needs exclusive access.
func (t *Tree) BeginTrace() { t.trace = new(atomic.Uint64) }

// EndTrace returns the hash of the keys since [Tree.BeginTrace], whatever their order. It needs exclusive access.
func (t *Tree) EndTrace() (sum uint64) {
	// Two fields of a state may share a tree, whose trace then ends twice.
	if t.trace != nil {
		sum, t.trace = t.trace.Load(), nil
	}
	return sum
}

// Reach adds a key to the trace, if one has begun.
func (t *Tree) Reach(key string) {
	if t.trace != nil {
		t.trace.Add(maphash.String(traceSeed, key))
	}
}
