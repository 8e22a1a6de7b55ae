package store

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/statetype"
)

// maxPrefetchAccesses is how often a run on a throwaway copy may use a Map. It ends a loop that the real command would
// not make, and bounds the copy's memory.
const maxPrefetchAccesses = 1024

var errPrefetchEnded = errors.New("typed: this run of the command only served to read ahead, and has ended")

// Prefetch calls run with each number below n, and with a throwaway copy of the state, so that the calls' reads overlap;
// see [btree.Prefetch.Run]. A call may still be running when Prefetch returns. The state must be on disk.
func (s *Store) Prefetch(n int, budget time.Duration, run func(i int, v View)) {
	s.lock()
	view := s.data.View
	state, ok := s.tryCopy()
	if !ok {
		s.mu.Unlock()
		return
	}
	prefetch, pin := s.disk.NewPrefetch()
	state.PinMaps(pin)
	s.mu.Unlock()

	prefetch.Run(n, budget, func(i int) {
		v := view
		v.State = state.ForPrefetch(&prefetchRun{prefetch: prefetch})
		// The command may not have had its trial yet.
		s.typ.LimitIndexSizes(v.State)
		run(i, v)
	})
}

// tryCopy leaves it to the next command to report a state that can't be read or copied.
func (s *Store) tryCopy() (state statetype.Copy, ok bool) {
	defer func() { _ = recover() }()
	if s.torn || s.closed.Load() || s.Ended() || s.disk.Err() != nil {
		return state, false
	}
	return s.typ.Copy(s.data.State), true
}

// prefetchRun is the pack.Supervisor of one run on a throwaway copy.
type prefetchRun struct {
	prefetch *btree.Prefetch
	accesses int
}

// Access implements pack.Supervisor.
func (r *prefetchRun) Access() {
	r.accesses++
	if r.accesses > maxPrefetchAccesses || !r.prefetch.WantsReads() {
		panic(errPrefetchEnded)
	}
}
