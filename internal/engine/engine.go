// Package engine runs shards in real time. It has the goroutines that all members on one log share:
// one for each shard, one that writes the log, and a few that read it. Their number does not depend
// on the number of members.
package engine

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Options are what an engine starts with. All are required, and none of the functions may block.
type Options struct {
	Store           logmanager.Store // the caller closes it after [Engine.Stop]
	Send            func(addr string, msgs []raft.Message)
	Shards, Readers int
	Epoch           time.Time // what deadlines count from
	Logger          *slog.Logger

	// Synced is told how long a write to the log took.
	Synced func(took time.Duration)
	// RoomChanged is called when [Engine.Room] has changed, and is low.
	RoomChanged func()
	// Shed is given the groups whose entries a [SharedStore] wants to be rid of, the largest first.
	Shed func(groups []raft.GroupID)
	// Failed is told why no member can continue. They still get turns, in which they must end.
	Failed func(err error)
}

// Engine gives members their turns, and does their I/O on the log. Its methods may be called
// concurrently.
type Engine struct {
	o      Options
	loops  []*loop
	added  atomic.Uint32 // members, ever
	writer writer
	reader reader

	stopping chan struct{}
	running  sync.WaitGroup
}

// ErrGoexit is the fault if user code, a store or a transport ends the goroutine that called it.
var ErrGoexit = errors.New("code that the member called has ended its goroutine (runtime.Goexit)")

// Start starts the goroutines.
func Start(o Options) *Engine {
	e := &Engine{o: o, stopping: make(chan struct{})}
	e.writer.start(e)
	e.reader.start(e)
	for range o.Shards {
		l := newLoop(e)
		e.loops = append(e.loops, l)
		e.running.Go(l.run)
	}
	return e
}

// Stop ends the goroutines, and waits for them. All members must have left. What they wrote is made
// durable first, unless the disk has no room for it.
func (e *Engine) Stop() {
	close(e.stopping)
	e.running.Wait()
}

func (e *Engine) stopped() bool {
	select {
	case <-e.stopping:
		return true
	default:
		return false
	}
}

func (e *Engine) now() time.Duration { return time.Since(e.o.Epoch) }

// guard runs f. It calls failed if f panics or ends the goroutine.
func guard(where string, f func(), failed func(error)) {
	returned := false
	defer func() {
		if r := recover(); r != nil {
			failed(apply.Recovered(where, r))
		} else if !returned {
			failed(ErrGoexit)
		}
	}()
	f()
	returned = true
}

// Stats is what an engine has done since its start.
type Stats struct {
	Turns  uint64        // of shards
	Served uint64        // turns of members, in those
	Waited time.Duration // the sum over Turns of the longest time that a member waited for its own
	Syncs  uint64        // batches that were made durable
	Writes uint64        // of members, in those
	Room   int64         // see [Engine.Room]
}

// Stats returns the counters.
func (e *Engine) Stats() Stats {
	s := Stats{Syncs: e.writer.syncs.Load(), Writes: e.writer.writes.Load(), Room: e.Room()}
	for _, l := range e.loops {
		s.Turns += l.turns.Load()
		s.Served += l.served.Load()
		s.Waited += time.Duration(l.waited.Load())
	}
	return s
}

// Lag returns the age of the oldest work that a shard or the log's writer has not finished.
func (e *Engine) Lag() time.Duration {
	now, oldest := e.now(), e.writer.oldest()
	for _, l := range e.loops {
		oldest = min(oldest, l.oldest())
	}
	return max(now-oldest, 0)
}

// signal wakes a goroutine. Several that it has not received yet count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}
