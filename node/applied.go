package node

import (
	"container/heap"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// readCall is one caller that waits until this member has applied an index. For a linearizable read
// the leader names the index first.
type readCall struct {
	call
	until raft.Index // only rises until the call is complete
	lease bool       // the leader may answer from its lease
	err   error
	at    int           // its position in a readHeap plus one; 0: in none
	since time.Duration // when the leader was asked
}

func newReadCall() *readCall { return &readCall{call: newCall()} }

// appliedIndex is the last index that the state machine has applied, with the callers that wait for
// a higher one. While none of them is due, advancing costs one store and one load.
type appliedIndex struct {
	applied atomic.Uint64
	// wanted is the lowest index that a caller waits for, or nobodyWaits.
	//
	// Invariant: add stores wanted and then loads applied; advance stores applied and then loads
	// wanted. So at least one of the two sees the other, and no caller is forgotten.
	wanted atomic.Uint64

	mu      sync.Mutex
	waiting readHeap
	closed  error // why no caller can be added any longer
}

const nobodyWaits = ^uint64(0)

// start sets the index before anything else happens.
func (a *appliedIndex) start(i raft.Index) {
	a.applied.Store(uint64(i))
	a.wanted.Store(nobodyWaits)
}

func (a *appliedIndex) load() raft.Index { return raft.Index(a.applied.Load()) }

// advance raises the index. Only the applying goroutine calls it.
func (a *appliedIndex) advance(i raft.Index) {
	a.applied.Store(uint64(i))
	if a.wanted.Load() <= uint64(i) {
		a.mu.Lock()
		a.completeDue()
		a.mu.Unlock()
	}
}

// completeDue must be called with the lock held, as must updateWanted.
func (a *appliedIndex) completeDue() {
	for len(a.waiting) > 0 && a.waiting[0].until <= a.load() {
		r := heap.Pop(&a.waiting).(*readCall)
		r.err = nil
		r.complete()
	}
	a.updateWanted()
}

func (a *appliedIndex) updateWanted() {
	if len(a.waiting) == 0 {
		a.wanted.Store(nobodyWaits)
		return
	}
	a.wanted.Store(uint64(a.waiting[0].until))
}

// add completes r once r.until is applied, which may be at once. After an error r stays as it is.
func (a *appliedIndex) add(r *readCall) error {
	if r.until <= a.load() {
		r.err = nil
		r.complete()
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed != nil {
		return a.closed
	}
	if r.abandoned() {
		return nil
	}
	heap.Push(&a.waiting, r)
	a.updateWanted()
	a.completeDue()
	return nil
}

// remove takes out an abandoned call, if it is there.
func (a *appliedIndex) remove(r *readCall) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.at > 0 {
		heap.Remove(&a.waiting, r.at-1)
		a.updateWanted()
	}
}

// close completes all callers with an error.
func (a *appliedIndex) close(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = cause
	for _, r := range a.waiting {
		r.at, r.err = 0, cause
		r.complete()
	}
	a.waiting = nil
	a.updateWanted()
}

// readHeap is a heap ordered by the index that each call waits for.
type readHeap []*readCall

func (h readHeap) Len() int           { return len(h) }
func (h readHeap) Less(i, j int) bool { return h[i].until < h[j].until }
func (h readHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i+1, j+1
}
func (h *readHeap) Push(x any) {
	r := x.(*readCall)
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
