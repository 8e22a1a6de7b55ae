package engine

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
)

// loop runs the turns of one shard, either in its own goroutine or in a goroutine that delivers an input (see
// [Slot.Serve]). A turn never waits for a disk, the network or a state machine.
type loop struct {
	engine *Engine
	wake   signal

	mu     sync.Mutex
	woken  []*Slot       // the slots that need a turn, each at most once
	since  time.Duration // when the first slot in woken was added
	held   bool          // some goroutine has acquired the loop, to run a turn
	missed bool          // the loop's own goroutine failed to acquire the loop, and must be woken again

	turns, served atomic.Uint64
	waited        atomic.Int64
	due           atomic.Int64 // the shard's deadline; during a turn, the deadline that the turn began with

	// The remaining fields belong to the goroutine that has acquired the loop.
	shard shard.Shard[shardMember]
	spare []*Slot
	timer *time.Timer
	armed time.Duration // when timer fires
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

// run is the loop's own goroutine. If a transport ends it with runtime.Goexit, run starts a new goroutine, because
// members need a turn in order to stop.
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
		// Yield, so that runnable callers can submit their commands first. Results wake many callers at once, and
		// commands in the same turn share one write, and one message to each peer.
		runtime.Gosched()
		if l.acquire() {
			l.turnAndRelease()
		}
	}
}

// acquire takes the right to run a turn, for the loop's own goroutine. If another goroutine has that right, acquire
// returns false, and release later wakes the loop's own goroutine.
func (l *loop) acquire() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missed, l.held = l.held, true
	return !l.missed
}

// acquireIfIdle takes the right to run a turn, for a goroutine other than the loop's own. It fails if a turn is running
// or about to run.
func (l *loop) acquireIfIdle() bool {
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

// release gives up the right to run a turn, and schedules the next turn in the loop's own goroutine.
func (l *loop) release() {
	now, next := l.engine.now(), l.shard.Deadline()
	if l.armed <= now {
		l.armed = shard.Never
	}
	// Only move the timer to an earlier time. Firing too early costs one idle turn, which is cheaper than resetting the
	// timer in every turn.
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

// turn runs the members that are ready, and then hands their messages to the transport and their writes to the writer.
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
	l.shard.TakeMessages(l.engine.o.Send) // send first, because followers still have to sync their own logs
	l.queueWrites()
	l.turns.Add(1)
	l.served.Add(uint64(served))
	l.waited.Add(int64(waited))
}

func (l *loop) noteDue() { l.due.Store(int64(l.shard.Deadline())) }

// oldest returns the time at which the shard's oldest unfinished work became due. An idle shard returns a future time.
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
