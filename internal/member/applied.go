package member

import (
	"container/heap"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Applied is the last index that the state machine has applied, with the callers that wait for
// a higher one. While none of them is due, advancing costs one store and one load.
type Applied struct {
	applied atomic.Uint64
	// wanted is the lowest index that a caller waits for, or nobodyWaits.
	//
	// Invariant: Add stores wanted and then loads applied; Advance stores applied and then loads
	// wanted. So at least one of the two sees the other, and no caller is forgotten.
	wanted atomic.Uint64

	mu      sync.Mutex
	waiting readHeap
	closed  error // why no caller can be added any longer
}

const nobodyWaits = ^uint64(0)

// start sets the index before anything else happens.
func (a *Applied) start(i raft.Index) {
	a.applied.Store(uint64(i))
	a.wanted.Store(nobodyWaits)
}

// Load returns the index.
func (a *Applied) Load() raft.Index { return raft.Index(a.applied.Load()) }

// Advance raises the index. Only the applying goroutine calls it.
func (a *Applied) Advance(i raft.Index) {
	a.applied.Store(uint64(i))
	if a.wanted.Load() <= uint64(i) {
		a.mu.Lock()
		a.completeDue()
		a.mu.Unlock()
	}
}

// completeDue must be called with the lock held, as must updateWanted.
func (a *Applied) completeDue() {
	for len(a.waiting) > 0 && a.waiting[0].Until <= a.Load() {
		r := heap.Pop(&a.waiting).(*Read)
		r.Caller.Ready(nil)
	}
	a.updateWanted()
}

func (a *Applied) updateWanted() {
	if len(a.waiting) == 0 {
		a.wanted.Store(nobodyWaits)
		return
	}
	a.wanted.Store(uint64(a.waiting[0].Until))
}

// Add completes r once r.Until is applied, which may be at once. After an error r stays as it is.
func (a *Applied) Add(r *Read) error {
	if r.Until <= a.Load() {
		r.Caller.Ready(nil)
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed != nil {
		return a.closed
	}
	if r.Caller.Abandoned() {
		return nil
	}
	heap.Push(&a.waiting, r)
	a.updateWanted()
	a.completeDue()
	return nil
}

// Remove takes out an abandoned call, if it is there.
func (a *Applied) Remove(r *Read) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.at > 0 {
		heap.Remove(&a.waiting, r.at-1)
		a.updateWanted()
	}
}

// close completes all callers with an error.
func (a *Applied) close(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = cause
	for _, r := range a.waiting {
		r.at = 0
		r.Caller.Ready(cause)
	}
	a.waiting = nil
	a.updateWanted()
}

// readHeap is a heap ordered by the index that each call waits for.
type readHeap []*Read

func (h readHeap) Len() int           { return len(h) }
func (h readHeap) Less(i, j int) bool { return h[i].Until < h[j].Until }
func (h readHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i+1, j+1
}
func (h *readHeap) Push(x any) {
	r := x.(*Read)
	*h = append(*h, r)
	r.at = len(*h)
}
func (h *readHeap) Pop() any {
	last := len(*h) - 1
	r := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	r.at = 0
	return r
}
