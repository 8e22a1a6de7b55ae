// Package engine provides the goroutines that are shared by all Raft members that use one log store. The members are
// divided into shards, and each shard has one event loop. One more goroutine writes the log, and a few read it. The
// number of goroutines does not depend on the number of members.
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

// Options configure an [Engine]. All fields are required, and none of the functions may block.
type Options struct {
	// Store is the log store. The caller must close it after [Engine.Stop].
	Store           logmanager.Store
	Send            func(addr string, msgs []raft.Message)
	Shards, Readers int
	// Epoch is the zero point of the engine's clock: all deadlines are durations since this time.
	Epoch  time.Time
	Logger *slog.Logger

	// Synced is called with the duration of each write to the log, and whether that write has appended entries.
	Synced func(took time.Duration, appended bool)
	// RoomChanged is called when the log is low on free space, each time [Engine.Room] changes.
	RoomChanged func()
	// Shed is called with the groups that must compact their logs so that a [SharedStore] can free space, largest
	// first.
	Shed func(groups []raft.GroupID)
	// Failed is called with an error that is fatal for all members. The event loops keep running, and the members must
	// stop themselves.
	Failed func(err error)
}

// Engine runs the event loops of members, and performs their log I/O. Its methods may be called concurrently.
type Engine struct {
	o      Options
	loops  []*loop
	added  atomic.Uint32 // counts the calls of Add, to assign shards round-robin
	writer writer
	reader reader

	stopping chan struct{}
	running  sync.WaitGroup
}

// ErrGoexit is the error with which a member fails if user code, a store or a transport calls runtime.Goexit.
var ErrGoexit = errors.New("code that the member called has ended its goroutine (runtime.Goexit)")

// Start starts an engine and its goroutines.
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

// Stop ends the goroutines, and waits for them. All members must already have stopped. Their queued writes are made
// durable first, unless the disk is full.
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

// Stats are an engine's counters since it started.
type Stats struct {
	// Turns counts the iterations of all event loops.
	Turns uint64
	// Served is the number of members processed, summed over all event loop iterations.
	Served uint64
	// Waited measures scheduling delay. It sums, over all event loop iterations, the longest time that a member waited
	// to run.
	Waited time.Duration
	Syncs  uint64 // batches of writes that were made durable
	// Writes counts the individual log writes that were made durable. One sync can cover many writes.
	Writes uint64
	Room   int64 // the log's free space, see [Engine.Room]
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

// OldestWrite returns when the oldest unfinished write to the log was queued, or [shard.Never] if there is none.
func (e *Engine) OldestWrite() time.Duration { return e.writer.oldest() }

// Lag returns the age of the oldest unfinished work of the event loops and the log writer.
func (e *Engine) Lag() time.Duration {
	now, oldest := e.now(), e.writer.oldest()
	for _, l := range e.loops {
		oldest = min(oldest, l.oldest())
	}
	return max(now-oldest, 0)
}

// signal wakes a goroutine. Signals that are sent before the goroutine receives are merged into one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}
