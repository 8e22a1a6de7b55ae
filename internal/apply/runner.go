package apply

import (
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Work is what a [Runner] is given to do. Entries, Waiters, Late and Restore add up until they are
// done; of the other fields only the newest value counts.
type Work struct {
	Entries []raft.Entry // the entries that follow those enqueued before
	Waiters []Waiter     // one for each entry, nil where nobody waits
	Restore *Restoration // restored after Entries; nil: no snapshot
	Late    []Late       // for entries that are enqueued already, now or before
	Leads   raft.Term    // the term that this member leads; 0: none
	Cause   error        // why it no longer leads
	Keep    bool         // see [Applier.KeepResults]

	kept     bool // Keep was set for some of the entries
	restores []restore
}

// restore is a snapshot between two entries.
type restore struct {
	after int // the number of entries before it
	Restoration
}

// Late is a waiter for an entry that was enqueued without it: see [Applier.Answer].
type Late struct {
	At     raft.LogID
	Waiter Waiter
}

// Runner runs an [Applier] in a goroutine of its own. Its queue has no bound: the caller of
// [Runner.Enqueue] limits how many entries are waiting to be applied.
type Runner struct {
	applier *Applier
	report  func()
	failed  func(error)

	// How much of the current work is done. These are fields because user code may end the goroutine
	// at any point, and abandon continues from there.
	entries, restores, late int

	// notified counts the waiters of the current work that were notified, in their order, or are about
	// to be. Stop sets it to takenByStop, and its caller notifies the others.
	notified atomic.Int64

	mu      sync.Mutex
	queue   Work
	current Work             // what the applying goroutine works on
	pin     func(Cut, error) // nil: nobody wants a cut
	state   bool             // the cut has to contain the state

	wake  chan struct{}
	cause error // why it was stopped; set before stop is closed
	stop  chan struct{}
	ended chan struct{}
}

const takenByStop = -1

// Start starts the goroutine. It calls report after each stretch of work, and failed once if the
// state machine fails. Neither may block.
func Start(a *Applier, report func(), failed func(error)) *Runner {
	r := &Runner{applier: a, report: report, failed: failed,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{})}
	a.Halted = func() error {
		select {
		case <-r.stop:
			return r.cause
		default:
			return nil
		}
	}
	a.Claim = r.claim
	go r.run()
	return r
}

// Enqueue hands over work. It copies the slices and never waits for the state machine.
func (r *Runner) Enqueue(w *Work) {
	r.mu.Lock()
	q := &r.queue
	q.Entries = append(q.Entries, w.Entries...)
	q.Waiters = append(q.Waiters, w.Waiters...)
	q.Late = append(q.Late, w.Late...)
	if w.Restore != nil {
		q.restores = append(q.restores, restore{len(q.Entries), *w.Restore})
	}
	q.Leads, q.Keep, q.kept = w.Leads, w.Keep, q.kept || w.Keep
	if w.Cause != nil {
		q.Cause = w.Cause
	}
	r.mu.Unlock()
	r.wakeUp()
}

func (r *Runner) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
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
	close(r.stop)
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

// Ended is closed when the goroutine has ended.
func (r *Runner) Ended() <-chan struct{} { return r.ended }

func (r *Runner) run() {
	defer close(r.ended)
	var now Work
	finished := false
	defer func() {
		if panicked := recover(); !finished {
			r.abandon(&now, panicked)
		}
	}()
	reported := false
	for stopped := false; !stopped; {
		select {
		case <-r.wake:
		case <-r.stop:
			stopped = true
		}
		now = r.swap(now)
		r.do(&now)
		r.takePin()
		if fault := r.applier.fault; fault != nil && !reported {
			reported = true
			r.failed(fault)
		}
		r.report()
	}
	finished = true
	r.finish()
}

// abandon ends the runner after user code has ended the goroutine, or after a panic in this
// package.
func (r *Runner) abandon(now *Work, panicked any) {
	a := r.applier
	if a.fault == nil {
		a.fault = Recovered("the applier", panicked)
	}
	r.failed(a.fault)
	r.apply(now) // refuses what is left
	r.answer(now)
	r.finish()
}

// finish waits for Stop, drops the work that is left, and ends leadership.
func (r *Runner) finish() {
	<-r.stop
	w := r.swap(Work{})
	w.Leads = r.applier.leads
	r.do(&w) // releases the snapshots; the applier is halted, and the waiters belong to Stop's caller
	_ = r.applier.Lead(0, r.cause)
	r.applier.discard()
}

// swap takes the queued work, and reuses the slices of the finished work for the next.
func (r *Runner) swap(spare Work) Work {
	clear(spare.Entries)
	clear(spare.restores)
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(spare.Waiters) // under the lock, because r.current still refers to them
	clear(spare.Late)
	w := r.queue
	r.current = w
	if r.notified.Load() != takenByStop {
		r.notified.Store(0)
	}
	r.queue = Work{Entries: spare.Entries[:0], Waiters: spare.Waiters[:0], Late: spare.Late[:0],
		restores: spare.restores[:0], Leads: w.Leads, Keep: w.Keep, kept: w.Keep}
	return w
}

// do does the work. Faults are final, so the applier keeps them and nobody needs to look here.
func (r *Runner) do(w *Work) {
	a := r.applier
	r.entries, r.restores, r.late = 0, 0, 0
	_ = a.Lead(w.Leads, w.Cause)
	if w.kept {
		a.KeepResults(true)
	}
	r.apply(w)
	r.answer(w)
	a.KeepResults(w.Keep)
}

// apply applies the entries that are left and restores the snapshots between them.
func (r *Runner) apply(w *Work) {
	for r.restores < len(w.restores) {
		next := &w.restores[r.restores]
		r.applyUpTo(w, next.after)
		r.restores++
		r.restore(next)
	}
	r.applyUpTo(w, len(w.Entries))
}

func (r *Runner) applyUpTo(w *Work, end int) {
	from := r.entries
	r.entries = end
	_ = r.applier.Apply(w.Entries[from:end], w.Waiters[from:end])
}

func (r *Runner) restore(one *restore) {
	defer one.Done()
	if !r.applier.halted() {
		_ = r.applier.Restore(one.Reader)
	}
}

func (r *Runner) answer(w *Work) {
	for r.late < len(w.Late) {
		late := w.Late[r.late]
		r.late++
		r.applier.Answer(late.At, late.Waiter)
	}
}
