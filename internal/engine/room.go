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

// room tracks the free space of the log store, minus the writes in flight of all groups. Each group knows only its own
// writes, and would otherwise assume that it can use all the free space.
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

// settle stops counting the given bytes as in flight. Call it after they are written and the free space has been
// measured again.
func (r *room) settle(bytes int64) {
	if r.shared {
		r.reserved.Add(-bytes)
	}
}

// Room returns how many bytes of entries the log store can still accept, or math.MaxInt64 if the store reports no
// limit. The result may or may not account for the caller's own writes in flight.
func (e *Engine) Room() int64 {
	r := &e.writer.room
	// The order of these loads matters. A write that finishes between them is subtracted twice, which is safe. In the
	// opposite order it would not be subtracted at all.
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
