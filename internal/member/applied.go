package member

import (
	"container/heap"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Applied tracks the last index that the state machine has applied, and the reads that wait for a higher index. Unless
// a read becomes ready, Advance costs one atomic store and one load.
type Applied struct {
	applied atomic.Uint64
	// wanted is the lowest log index that a read is waiting for, or nobodyWaits if no read is waiting.
	//
	// Invariant: no wake-up is lost. Add stores a.wanted before it loads a.applied, and Advance stores a.applied before
	// it loads a.wanted. If they race, at least one of them sees the other's store, and completes the read.
	wanted atomic.Uint64

	mu      sync.Mutex
	waiting readHeap
	// closed is the error that Add returns once the member has stopped.
	closed error
}

const nobodyWaits = ^uint64(0)

// start sets the initial applied index. It must be called before any other method.
func (a *Applied) start(i raft.Index) {
	a.applied.Store(uint64(i))
	a.wanted.Store(nobodyWaits)
}

// Load returns the applied index.
func (a *Applied) Load() raft.Index { return raft.Index(a.applied.Load()) }

// Advance raises the applied index and completes the reads that waited for it. Only the applier calls it.
func (a *Applied) Advance(i raft.Index) {
	a.applied.Store(uint64(i))
	if a.wanted.Load() <= uint64(i) {
		a.mu.Lock()
		a.completeDue()
		a.mu.Unlock()
	}
}

// completeDue completes the reads whose index has been applied. The caller must hold a.mu.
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

// Add notifies the caller of the read r once the applied index reaches r.Until, which may be immediately. If Add
// returns an error, the read's caller is not notified.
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

// Remove removes an abandoned read, if that read is still waiting.
func (a *Applied) Remove(r *Read) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.at > 0 {
		heap.Remove(&a.waiting, r.at-1)
		a.updateWanted()
	}
}

// close fails all waiting reads with cause.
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

// readHeap is a min-heap of reads, ordered by Read.Until.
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
