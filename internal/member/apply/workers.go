package apply

import (
	"slices"
	"sync"
	"time"
)

// linger is the minimum time for which an idle worker is kept. A new goroutine has to grow its stack, which takes
// longer than most commands.
const linger = 100 * time.Millisecond

// Workers is a goroutine pool that runs the state machines of many groups. It is unbounded, so that a stuck state
// machine blocks no other. It normally stays small, because workers are reused, and are woken one at a time.
//
// Invariant: while the queue is not empty, some worker is about to check it.
type Workers struct {
	mu          sync.Mutex
	first, last *Runner // the queue, linked by Runner.next
	// called is true while a worker has been woken or started, but has not yet checked the queue.
	called bool
	closed bool

	idle []chan struct{} // the wake channels of the idle workers, oldest first; closing one ends its worker
	// surplus is the number of workers that have stayed idle ever since the idle timer was started. They are stopped
	// when it fires.
	surplus int
	// timer fires to stop the workers that have been idle for too long. It is nil if it is not running.
	timer *time.Timer
}

// NewWorkers returns a pool that runs a process's state machines. It starts goroutines on demand.
func NewWorkers() *Workers { return &Workers{} }

// Start is like the function [Start], but borrows a goroutine from the pool whenever there is work. Successive calls of
// the state machine are still ordered by happens-before.
func (w *Workers) Start(a *Applier, report func(), failed func(error)) *Runner {
	r := newRunner(a, report, failed)
	r.workers = w
	return r
}

// Close makes workers exit as soon as they are idle, without waiting for them. The pool still starts workers for later
// work.
func (w *Workers) Close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.dismiss()
}

// add queues a runner that is neither in the queue nor running.
func (w *Workers) add(r *Runner) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.first == nil {
		w.first = r
	} else {
		w.last.next = r
	}
	w.last = r
	w.call()
}

// call wakes or starts a worker if a runner is queued and no worker is already about to check the queue. The caller
// must hold w.mu.
func (w *Workers) call() {
	if w.called || w.first == nil {
		return
	}
	w.called = true
	newest := len(w.idle) - 1
	if newest < 0 {
		go w.work()
		return
	}
	w.idle[newest] <- struct{}{}
	w.idle, w.surplus = w.idle[:newest], min(w.surplus, newest)
}

// work is a worker's main loop. The pool never counts on a busy worker to return, because a state machine may call
// runtime.Goexit.
func (w *Workers) work() {
	wake := make(chan struct{}, 1)
	for called := true; called; _, called = <-wake {
		for r := w.take(wake, true); r != nil; r = w.take(wake, false) {
			r.drain()
		}
	}
}

// take dequeues a Runner. If the queue is empty it returns nil, and the worker must wait on its wake channel.
func (w *Workers) take(wake chan struct{}, called bool) *Runner {
	w.mu.Lock()
	defer w.mu.Unlock()
	if called {
		w.called = false
	}
	r := w.first
	switch {
	case r != nil:
		w.first, r.next = r.next, nil
		if w.first == nil {
			w.last = nil
		}
		w.call()
	case w.closed:
		close(wake)
	default:
		w.idle = append(w.idle, wake)
		w.setTimer()
	}
	return r
}

func (w *Workers) setTimer() {
	if w.timer == nil && len(w.idle) > 0 {
		w.timer, w.surplus = time.AfterFunc(linger, w.dismiss), len(w.idle)
	}
}

// dismiss stops the workers that have stayed idle for a whole period of the idle timer. After Close, it stops all idle
// workers.
func (w *Workers) dismiss() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return
	}
	w.timer.Stop()
	if w.closed {
		w.surplus = len(w.idle)
	}
	for _, wake := range w.idle[:w.surplus] {
		close(wake)
	}
	w.idle, w.timer = slices.Concat(w.idle[w.surplus:]), nil
	w.setTimer()
}
