package engine

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/shard"
)

// loop is the goroutine of a shard. It waits for work only: never for a disk, the network or a
// state machine.
type loop struct {
	engine *Engine
	wake   signal

	mu    sync.Mutex
	woken []*Slot       // each at most once
	since time.Duration // when the first of them was woken

	turns, served atomic.Uint64
	waited        atomic.Int64
	due           atomic.Int64 // the shard's deadline, as it was before the turn in progress

	// These belong to the goroutine.
	shard shard.Shard[seated]
	spare []*Slot
}

func (l *loop) enqueue(s *Slot) {
	l.mu.Lock()
	first := len(l.woken) == 0
	if first {
		l.since = l.engine.now()
	}
	l.woken = append(l.woken, s)
	l.mu.Unlock()
	if first {
		l.wake.send()
	}
}

// run outlives a panic in the transport, because members need a turn to end.
func (l *loop) run() {
	guard("the loop", l.serve, func(err error) {
		l.engine.o.Failed(err)
		l.engine.running.Go(l.run)
	})
}

func (l *loop) serve() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	armed := time.Duration(0) // when the timer fires
	for {
		select {
		case <-l.wake:
		case <-timer.C:
			armed = shard.Never
		case <-l.engine.stopping:
			return
		}
		// Let callers that are about to call do so first: results wake many of them at once, and what is
		// taken together costs one write, and one message to each peer.
		runtime.Gosched()
		now := l.turn()
		// A timer that fires too early costs one idle turn. Setting it in each turn would cost more.
		if next := l.shard.Deadline(); next <= now {
			l.wake.send()
		} else if next < armed {
			timer.Reset(next - l.engine.now())
			armed = next
		}
	}
}

// turn gives the shard one turn, and returns when that began.
func (l *loop) turn() time.Duration {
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

	now := l.engine.now()
	served, waited := l.shard.Turn(now)
	if served == 0 {
		return now
	}
	l.queueWrites()
	l.shard.TakeMessages(l.engine.o.Send)
	l.turns.Add(1)
	l.served.Add(uint64(served))
	l.waited.Add(int64(waited))
	return now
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
