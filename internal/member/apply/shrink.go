package apply

import (
	"slices"

	"github.com/jraft-go/jraft/fsm"
)

// Shrink frees the buffers of the runner and its applier, after the queued work is done. It does not wait, and does not
// cause a call of the report function.
func (r *Runner) Shrink() {
	if r.workers != nil && r.wakeUps.CompareAndSwap(0, 1) { // the runner is idle, so shrink it here without waking a worker
		r.shrink()
		if r.wakeUps.Add(-1) > 0 {
			r.workers.add(r)
		}
		return
	}
	r.mu.Lock()
	r.shrinks = true
	r.mu.Unlock()
	r.wakeUp()
}

// shrink frees the buffers. All waiters of the current work must have been notified.
func (r *Runner) shrink() {
	r.applier.Shrink()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue.Shrink()
	r.begin(Work{})
}

// Shrink frees the memory that is kept for reuse.
func (w *Work) Shrink() {
	w.Entries, w.Waiters = slices.Concat(w.Entries), slices.Concat(w.Waiters)
	w.Late, w.restores = slices.Concat(w.Late), slices.Concat(w.restores)
}

// Shrink frees the memory that is kept for reuse, and with it the results of the last batch.
func (a *Applier) Shrink() {
	a.batch, a.series = fsm.Batch{}, series{}
	if !a.history.keeping {
		a.history.ring = nil
	}
}
