package engine

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// lowRoom is the room below which the writer asks the store more often, and reports changes.
const lowRoom = 64 << 20

// room is the space that the log has left. A core allows for its own writes in flight, but knows
// nothing of other groups: each would take all of the room for itself.
type room struct {
	shared   bool
	measured atomic.Int64 // bytes that the store can take, as it last said
	reserved atomic.Int64 // bytes on their way there; only counted if the store is shared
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

// settle undoes reserve, once the measured room accounts for the entries.
func (r *room) settle(bytes int64) {
	if r.shared {
		r.reserved.Add(-bytes)
	}
}

// Room returns how many bytes of entries the store can still take; math.MaxInt64 if it does not
// say. The caller's own writes that are not reported yet may have used some of it.
func (e *Engine) Room() int64 {
	r := &e.writer.room
	reserved, measured := r.reserved.Load(), r.measured.Load() // in this order it is never too high
	if measured == math.MaxInt64 {
		return measured
	}
	return max(measured-reserved, 0)
}

// measure asks the store for its room.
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

// compactAhead makes space for a write that has found none.
func (w *writer) compactAhead() {
	if store, ok := w.engine.o.Store.(logmanager.BoundedStore); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		logmanager.CompactAhead(store, w.queued.Writes)
	}
}

// reclaim lets a shared store take one step to free space. Steps and batches take turns.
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
