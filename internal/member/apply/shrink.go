package apply

import (
	"slices"

	"github.com/jraft-go/jraft/fsm"
)

// Shrink frees the buffers of the runner and its applier, after the work that is queued. It does
// not wait, and causes no report.
func (r *Runner) Shrink() {
	if r.workers != nil && r.wakeUps.CompareAndSwap(0, 1) { // it is idle, so no worker need wake up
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

// shrink carries out Shrink. All waiters of the current work were notified.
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
