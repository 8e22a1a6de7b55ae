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
	failed  func(error) // nil: it was called

	workers *Workers     // nil: the runner has its own goroutine
	next    *Runner      // in their queue
	wakeUps atomic.Int64 // that no worker has dealt with; above 0 the runner is queued or running

	// notified counts the waiters of the current work that were notified, in their order, or are about
	// to be. Stop sets it to takenByStop, and its caller notifies the others.
	notified atomic.Int64

	mu      sync.Mutex
	queue   Work
	current Work             // what the applying goroutine works on
	pin     func(Cut, error) // nil: nobody wants a cut
	state   bool             // the cut has to contain the state
	shrinks bool             // see Shrink

	stopped atomic.Bool // says what stop does, without a cache miss for each entry
	wake    chan struct{}
	cause   error // why it was stopped; set before stopped
	stop    chan struct{}
	ended   chan struct{}
}

const takenByStop = -1

// Start starts the goroutine. It calls report after each stretch of work, and failed once if the
// state machine fails. Neither may block.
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

// Enqueue hands over work. It copies the slices and never waits for the state machine.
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

// Pin asks for a cut. The applying goroutine calls take between two stretches of work, or never if
// the runner ends first. Only one cut may be requested at a time. See [Applier.Pin] for withState.
func (r *Runner) Pin(withState bool, take func(Cut, error)) {
	r.mu.Lock()
	r.pin, r.state = take, withState
	r.mu.Unlock()
	r.wakeUp()
}

// PinDuring runs f in another goroutine, and makes the cuts that are requested until it returns.
// Only the applying goroutine may call it, in a [Trial].
func (r *Runner) PinDuring(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	defer r.wakeUp() // for the work that has arrived in the meantime
	for {
		r.takePin()
		select {
		case <-r.wake:
		case <-done:
			return
		}
	}
}

// takePin makes the cut that was requested, if there is one.
func (r *Runner) takePin() {
	r.mu.Lock()
	take, withState := r.pin, r.state
	r.pin = nil
	r.mu.Unlock()
	if take != nil && !r.applier.halted() {
		take(r.applier.Pin(withState))
	}
}

// Stop ends the runner after the entry or batch that the state machine is applying. It does not
// wait for that, see [Runner.Ended], so a state machine that hangs delays nobody. It returns the
// waiters that were not notified, for the caller to notify: first, in log order, those whose
// commands are committed; then the late ones. Nothing may be enqueued afterwards.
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

// claim reports whether the applying goroutine may notify the next waiter.
func (r *Runner) claim() bool {
	n := r.notified.Load()
	return n != takenByStop && r.notified.CompareAndSwap(n, n+1)
}

// Ended is closed when the runner has ended.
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

// step does one stretch of work. It reports false if the runner has ended.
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
	now.finish(haltable{a}) // refuses what is left
}

// finish waits for Stop, drops the work that is left, and ends leadership.
func (r *Runner) finish() {
	<-r.stop
	w, _ := r.swap()
	w.Leads = r.applier.leads
	// This releases the snapshots. The applier is halted, and the waiters belong to Stop's caller.
	w.Do(haltable{r.applier})
	_ = r.applier.Lead(0, r.cause)
	r.applier.discard()
}

// swap takes the queued work, and reuses the slices of the finished work for the next.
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
