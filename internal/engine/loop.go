package engine

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
)

// loop gives a shard its turns, in a goroutine of its own or in one that has brought an input (see
// [Slot.Serve]). A turn never waits for a disk, the network or a state machine.
type loop struct {
	engine *Engine
	wake   signal

	mu     sync.Mutex
	woken  []*Slot       // each at most once
	since  time.Duration // when the first of them was woken
	held   bool          // a goroutine has the right to give a turn
	missed bool          // the loop's own goroutine has wanted that right meanwhile

	turns, served atomic.Uint64
	waited        atomic.Int64
	due           atomic.Int64 // the shard's deadline, as it was before the turn in progress

	// These belong to the goroutine that holds the loop.
	shard shard.Shard[seated]
	spare []*Slot
	timer *time.Timer
	armed time.Duration // when it fires
}

func newLoop(e *Engine) *loop {
	l := &loop{engine: e, wake: newSignal(), timer: time.NewTimer(0)}
	l.noteDue()
	return l
}

func (l *loop) enqueue(s *Slot) {
	l.mu.Lock()
	first := len(l.woken) == 0
	if first {
		l.since = l.engine.now()
	}
	l.woken = append(l.woken, s)
	wake := first && !l.held
	l.mu.Unlock()
	if wake {
		l.wake.send()
	}
}

// run outlives a transport that ends the goroutine, because members need a turn to end.
func (l *loop) run() {
	guard("the loop", l.serve, func(error) { l.engine.running.Go(l.run) })
}

func (l *loop) serve() {
	for {
		select {
		case <-l.wake:
		case <-l.timer.C:
		case <-l.engine.stopping:
			return
		}
		// Let callers that are about to call do so first: results wake many of them at once, and what is
		// taken together costs one write, and one message to each peer.
		runtime.Gosched()
		if l.hold() {
			l.turnAndRelease()
		}
	}
}

// hold takes the right to give a turn, for the loop's own goroutine. If another one has it, the
// loop is woken again afterwards.
func (l *loop) hold() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missed, l.held = l.held, true
	return !l.missed
}

// borrow takes the right to give a turn, for any other goroutine. It fails if a turn is running or
// about to.
func (l *loop) borrow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	idle := !l.held && len(l.woken) == 0
	l.held = l.held || idle
	return idle
}

func (l *loop) turnAndRelease() {
	defer l.release()
	guard("the loop", l.turn, l.engine.o.Failed)
}

// release ends hold or borrow, and leaves further turns to the loop's goroutine.
func (l *loop) release() {
	now, next := l.engine.now(), l.shard.Deadline()
	if l.armed <= now {
		l.armed = shard.Never
	}
	// A timer that fires too early costs one idle turn. Setting it in each turn would cost more.
	if now < next && next < l.armed {
		l.timer.Reset(next - now)
		l.armed = next
	}
	l.mu.Lock()
	again := next <= now || l.missed || len(l.woken) > 0
	l.held, l.missed = false, false
	l.mu.Unlock()
	if again {
		l.wake.send()
	}
}

// turn gives the shard one turn.
func (l *loop) turn() {
	l.mu.Lock()
	woken, since := l.woken, l.since
	l.woken, l.spare = l.spare, woken[:0]
	l.mu.Unlock()
	for _, s := range woken {
		s.seat.Wake(since)
	}
	clear(woken)
	l.noteDue()
	defer l.noteDue()

	served, waited := l.shard.Turn(l.engine.now())
	if served == 0 {
		return
	}
	l.shard.TakeMessages(l.engine.o.Send) // first: followers have their own syncs ahead of them
	l.queueWrites()
	l.turns.Add(1)
	l.served.Add(uint64(served))
	l.waited.Add(int64(waited))
}

func (l *loop) noteDue() { l.due.Store(int64(l.shard.Deadline())) }

// oldest returns since when the shard has had work that is not finished, or a time in the future.
func (l *loop) oldest() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := time.Duration(l.due.Load())
	if len(l.woken) > 0 {
		return min(due, l.since)
	}
	return due
}

func (l *loop) queueWrites() {
	if l.shard.HasWrites() {
		l.engine.writer.add(&l.shard)
	}
}
