package engine

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
)

// loop is the event loop of one shard, which is a set of members. An iteration runs either in the loop's own goroutine,
// or inline in a goroutine that delivers input (see [Slot.Serve]). An iteration never waits for a disk, the network or
// a state machine.
type loop struct {
	engine *Engine
	wake   signal

	mu sync.Mutex
	// woken lists the members that have been woken and wait to run, each at most once.
	woken []*Slot
	// since is when the longest-waiting member in l.woken was woken.
	since time.Duration
	// held is true while some goroutine has the exclusive right to run an iteration of this event loop.
	held bool
	// missed is true if the event loop's own goroutine woke up while another goroutine was running an iteration. It
	// must be woken again after that iteration.
	missed bool

	turns, served atomic.Uint64
	waited        atomic.Int64
	// due is when the event loop must next run. It is used to measure lag, and is updated just before an iteration runs
	// its members, and again when the iteration ends.
	due atomic.Int64

	// Only the goroutine that is running an iteration of the event loop may use the remaining fields.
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

// run is the event loop's own goroutine. If the transport calls runtime.Goexit in it, run starts a replacement, because
// members can't shut down without their event loop.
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
		// Yield to improve batching: callers that have just received their results often submit again at once. Commands
		// in the same iteration share one log write, and one message to each peer.
		runtime.Gosched()
		if l.acquire() {
			l.turnAndRelease()
		}
	}
}

// acquire tries to lock the event loop for one iteration, on behalf of the loop's own goroutine. If it fails, that
// goroutine is woken when the lock is released.
func (l *loop) acquire() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missed, l.held = l.held, true
	return !l.missed
}

// acquireIfIdle gives an outside goroutine the exclusive right to run one iteration of the event loop inline. It
// returns false if an iteration is running or about to run.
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

// release gives up the exclusive right to run the event loop, and schedules the next iteration in the loop's own
// goroutine.
func (l *loop) release() {
	now, next := l.engine.now(), l.shard.Deadline()
	if l.armed <= now {
		l.armed = shard.Never
	}
	// Only move the timer to an earlier time. Firing too early costs one empty iteration of the event loop, which is
	// cheaper than resetting the timer in every iteration.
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

// turn is one iteration of the event loop. It runs the members that have input or an expired timeout, sends their
// messages, and queues their log writes.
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
	// Send messages before queuing the local log writes. Followers are the slower path, because they must first receive
	// the entries and then sync them.
	l.shard.TakeMessages(l.engine.o.Send)
	l.queueWrites()
	l.turns.Add(1)
	l.served.Add(uint64(served))
	l.waited.Add(int64(waited))
}

func (l *loop) noteDue() { l.due.Store(int64(l.shard.Deadline())) }

// oldest returns when the event loop's oldest unfinished work became due. For an idle loop, it returns a future time.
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
