package engine

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// lowRoom is the number of free bytes below which the log's disk space is polled more often, and every change is
// reported.
const lowRoom = 64 << 20

// room tracks the log store's free space. It subtracts the pending writes of all groups, so that two groups don't count
// on the same space.
type room struct {
	shared   bool
	measured atomic.Int64 // the free bytes that the store last reported
	// reserved is the size of the log writes in flight. It is tracked only if several groups share the store.
	reserved atomic.Int64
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

// settle releases the space reserved for a finished write. Measure the free space again before calling it.
func (r *room) settle(bytes int64) {
	if r.shared {
		r.reserved.Add(-bytes)
	}
}

// Room returns how many more bytes of entries fit in the log store, or math.MaxInt64 if there is no limit. The caller's
// pending writes are not necessarily subtracted.
func (e *Engine) Room() int64 {
	r := &e.writer.room
	// Load r.reserved first. A write that finishes between the loads is then counted twice, which is safe. The opposite
	// order would miss it, and overestimate the free space.
	reserved, measured := r.reserved.Load(), r.measured.Load()
	if measured == math.MaxInt64 {
		return measured
	}
	return max(measured-reserved, 0)
}

// measure refreshes the cached free space of the log store. If space is low, it schedules the next measurement.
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

// compactAhead frees space for a write that failed on a full disk, by running the log compactions that are queued
// behind that write.
func (w *writer) compactAhead() {
	if store, ok := w.engine.o.Store.(logmanager.BoundedStore); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		logmanager.CompactAhead(store, w.queued.Writes)
	}
}

// reclaim runs one increment of the shared log's garbage collection. The writer calls it between batches of writes.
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
