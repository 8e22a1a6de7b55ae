package apply

import (
	"slices"

	"github.com/jraft-go/jraft/fsm"
)

// Shrink asks the runner to free its own buffers and those of its applier once the queued work is done. It does not
// wait, and does not trigger the progress callback that was passed to [Start].
func (r *Runner) Shrink() {
	// If the runner is idle, mark it as busy and free its buffers in this goroutine, which avoids waking a worker.
	if r.workers != nil && r.wakeUps.CompareAndSwap(0, 1) {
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

// shrink frees the runner's reusable buffers, including the current batch. All results of that batch must already be
// delivered.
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

// Shrink frees the applier's reusable buffers, which may still refer to the results of the last batch.
func (a *Applier) Shrink() {
	a.batch, a.series = fsm.Batch{}, series{}
	if !a.history.keeping {
		a.history.ring = nil
	}
}
