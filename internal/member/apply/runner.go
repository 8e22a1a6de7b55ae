package apply

import (
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/prefetch"
)

// Runner runs an [Applier] in a goroutine of its own, or on [Workers]. Its queue has no bound: the
// caller of [Runner.Enqueue] limits how many entries are waiting to be applied.
type Runner struct {
	applier *Applier
	report  func()
	failed  func(error) // set to nil once it has been called

	workers *Workers     // nil if the runner has its own goroutine
	next    *Runner      // the next runner in the workers' queue
	wakeUps atomic.Int64 // the unhandled wake-ups; above 0, the runner is queued or running

	// notified counts the waiters of the current work that were notified, or are about to be, in order. Stop sets it to
	// takenByStop, and Stop's caller notifies the remaining waiters.
	notified atomic.Int64

	mu      sync.Mutex
	queue   Work
	current Work             // the work that is being applied
	pin     func(Cut, error) // the callback of a pending call of Pin, or nil
	state   bool             // the withState argument of that call
	shrinks bool             // Shrink was requested

	stopped atomic.Bool // set when stop is closed, and cheaper to check for each entry
	wake    chan struct{}
	cause   error // why the runner was stopped; set before stopped
	stop    chan struct{}
	ended   chan struct{}
}

const takenByStop = -1

// Start runs an applier in a new goroutine. It calls report after each batch of work, and failed once if the state
// machine fails. Neither function may block.
func Start(a *Applier, report func(), failed func(error)) *Runner {
	r := newRunner(a, report, failed)
	go r.run()
	return r
}

func newRunner(a *Applier, report func(), failed func(error)) *Runner {
	r := &Runner{applier: a, report: report, failed: failed,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{})}
	a.Halted = func() error {
		if r.stopped.Load() {
			return r.cause
		}
		return nil
	}
	a.Claim = r.claim
	return r
}

// Enqueue adds work to the queue. It copies the slices, and never waits for the state machine.
func (r *Runner) Enqueue(w *Work) {
	r.mu.Lock()
	r.queue.Add(w)
	r.mu.Unlock()
	r.wakeUp()
}

func (r *Runner) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
	if r.workers != nil && r.wakeUps.Add(1) == 1 {
		r.workers.add(r)
	}
}

// Pin requests a point-in-time view of the state. The applier's goroutine calls take between two batches of work, or
// never if the runner ends first. Only one request may be pending. See [Applier.Pin] for withState.
func (r *Runner) Pin(withState bool, take func(Cut, error)) {
	r.mu.Lock()
	r.pin, r.state = take, withState
	r.mu.Unlock()
	r.wakeUp()
}

// PinDuring runs f in another goroutine, and serves calls of Pin until f returns. Only the applier's goroutine may call
// it, during a [Trial].
func (r *Runner) PinDuring(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	// Wake the runner afterwards, because the loop below consumes the wake-ups for newly queued work.
	defer r.wakeUp()
	for {
		r.takePin()
		select {
		case <-r.wake:
		case <-done:
			return
		}
	}
}

// takePin serves the pending call of Pin, if there is one.
func (r *Runner) takePin() {
	r.mu.Lock()
	take, withState := r.pin, r.state
	r.pin = nil
	r.mu.Unlock()
	if take != nil && !r.applier.halted() {
		take(r.applier.Pin(withState))
	}
}

// Stop ends the runner after the entry or batch that the state machine is applying. It does not wait for that (see
// [Runner.Ended]), so a state machine that hangs delays nobody. It returns the waiters that were not notified, for the
// caller to notify: those whose commands are committed, in log order, and the [Late] ones. Nothing may be enqueued
// afterwards.
func (r *Runner) Stop(cause error) (waiters []Waiter, late []Late) {
	r.mu.Lock()
	defer r.mu.Unlock()
	notified := int(r.notified.Swap(takenByStop))
	if notified == takenByStop {
		return nil, nil
	}
	r.cause = cause
	r.stopped.Store(true)
	close(r.stop)
	r.wakeUp()
	for _, w := range []*Work{&r.current, &r.queue} {
		for _, one := range w.Waiters {
			switch {
			case one == nil:
			case notified > 0:
				notified--
			default:
				waiters = append(waiters, one)
			}
		}
		n := min(notified, len(w.Late))
		notified -= n
		late = append(late, w.Late[n:]...)
	}
	return waiters, late
}

// claim reports whether the applier may notify the next waiter. It returns false once Stop has taken over the waiters.
func (r *Runner) claim() bool {
	n := r.notified.Load()
	return n != takenByStop && r.notified.CompareAndSwap(n, n+1)
}

// Ended returns a channel that is closed when the runner has ended.
func (r *Runner) Ended() <-chan struct{} { return r.ended }

// run is the runner's own goroutine.
func (r *Runner) run() {
	for alive := true; alive; alive = r.step() {
		<-r.wake
	}
}

// drain does a runner's work on a worker, until there is no more.
func (r *Runner) drain() {
	prefetch.Value(r)
	prefetch.Value(r.applier)
	for n := r.wakeUps.Load(); n > 0 && r.step(); {
		n = r.wakeUps.Add(-n)
	}
}

// step applies one batch of queued work. It returns false if the runner has ended.
func (r *Runner) step() (alive bool) {
	now, shrinks := r.swap()
	returned := false
	defer func() {
		if panicked := recover(); !alive {
			defer close(r.ended)
			if !returned {
				r.abandon(&now, panicked)
			}
			r.finish()
		}
	}()
	now.Do(haltable{r.applier})
	clear(now.Entries)
	clear(now.restores)
	r.takePin()
	r.reportFault()
	if !shrinks || !now.Empty() {
		r.report()
	}
	if shrinks {
		r.shrink()
	}
	returned = true
	return !r.applier.halted()
}

func (r *Runner) reportFault() {
	if failed := r.failed; failed != nil && r.applier.fault != nil {
		r.failed = nil
		failed(r.applier.fault)
	}
}

// abandon fails the runner after user code has ended the goroutine, or after a panic in this
// package.
func (r *Runner) abandon(now *Work, panicked any) {
	a := r.applier
	if a.fault == nil {
		a.fault = Recovered("the applier", panicked)
	}
	r.reportFault()
	now.finish(haltable{a}) // fails the remaining waiters
}

// finish waits for Stop, drops the remaining work, and tells the state machine that leadership has ended.
func (r *Runner) finish() {
	<-r.stop
	w, _ := r.swap()
	w.Leads = r.applier.leads
	// This only releases the queued snapshots: the applier is halted, and the waiters belong to Stop's caller.
	w.Do(haltable{r.applier})
	_ = r.applier.Lead(0, r.cause)
	r.applier.discard()
}

// swap takes the queued work, and reuses the slices of the finished work for the new queue.
func (r *Runner) swap() (w Work, shrinks bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.current.Waiters) // under the lock, because Stop reads them
	clear(r.current.Late)
	r.begin(r.queue.Take(r.current))
	shrinks, r.shrinks = r.shrinks, false
	return r.current, shrinks
}

// begin makes w the current work. The caller holds the lock.
func (r *Runner) begin(w Work) {
	r.current = w
	if r.notified.Load() != takenByStop {
		r.notified.Store(0)
	}
}

// haltable is an applier that restores no snapshot once it is halted.
type haltable struct{ *Applier }

// Restore implements Target.
func (a haltable) Restore(s Snapshot) error {
	if a.halted() {
		return nil
	}
	return a.Applier.Restore(s)
}
