package engine

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// lowRoom is the free space, in bytes, below which the writer polls the store more often, and reports every change.
const lowRoom = 64 << 20

// room tracks the free space of the log. A core accounts for its own writes in flight, but not for those of other
// groups. Without this shared count, each group would assume that all free space is its own.
type room struct {
	shared   bool
	measured atomic.Int64 // the free bytes that the store last reported
	reserved atomic.Int64 // the bytes of writes in flight; counted only if the store is shared
}

func (r *room) reserve(entries []raft.Entry) {
	if !r.shared {
		return
	}
	bytes := 0
	for i := range entries {
		bytes += entries[i].FrameBytes()
	}
	r.reserved.Add(int64(bytes))
}

// settle undoes reserve, once the measured free space reflects the written entries.
func (r *room) settle(bytes int64) {
	if r.shared {
		r.reserved.Add(-bytes)
	}
}

// Room returns how many bytes of entries the store can still accept, or math.MaxInt64 if the store reports no limit.
// The caller's own unfinished writes may already have used some of that space.
func (e *Engine) Room() int64 {
	r := &e.writer.room
	// Load reserved first, so that a write that finishes in between can't make the result too high.
	reserved, measured := r.reserved.Load(), r.measured.Load()
	if measured == math.MaxInt64 {
		return measured
	}
	return max(measured-reserved, 0)
}

// measure asks the store for its free space.
func (w *writer) measure() {
	store, ok := w.engine.o.Store.(logmanager.BoundedStore)
	if !ok {
		w.setRoom(math.MaxInt64)
		return
	}
	bytes := store.Room()
	w.setRoom(bytes)
	if bytes < lowRoom {
		w.probe.Reset(probePause)
	}
}

func (w *writer) setRoom(bytes int64) {
	if was := w.room.measured.Swap(bytes); was != bytes && min(was, bytes) < lowRoom {
		w.engine.o.RoomChanged()
	}
}

// compactAhead executes the queued compactions early, to free space for a write that failed on a full disk.
func (w *writer) compactAhead() {
	if store, ok := w.engine.o.Store.(logmanager.BoundedStore); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		logmanager.CompactAhead(store, w.queued.Writes)
	}
}

// reclaim lets a shared store take one step to free space. These steps alternate with batches of writes.
func (w *writer) reclaim() error {
	if w.shared == nil || w.engine.stopped() {
		return nil
	}
	shed, more, err := w.shared.Reclaim()
	if err != nil {
		return fmt.Errorf("free space in the log: %w", err)
	}
	if len(shed) > 0 {
		w.engine.o.Shed(shed)
	}
	if more {
		w.wake.send()
	}
	return nil
}
