package engine

import (
	"errors"
	"fmt"
	"sync"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// reader reads log entries that are no longer in memory, using a request queue and a pool of goroutines. The queue is
// bounded, because a member has at most one request outstanding for each peer.
type reader struct {
	engine *Engine
	wake   signal
	mu     sync.Mutex
	queue  []fetch
}

type fetch struct {
	slot *Slot
	core.Fetch
	budget *Budget // may be nil
}

// minReadBytes is how much a read may return however short its budget is.
const minReadBytes = 64 << 10

func (r *reader) start(e *Engine) {
	r.engine, r.wake = e, newSignal()
	for range e.o.Readers {
		e.running.Go(r.run)
	}
}

func (r *reader) add(f fetch) {
	r.mu.Lock()
	r.queue = append(r.queue, f)
	r.mu.Unlock()
	r.wake.send()
}

// next waits for the next request to read log entries. It returns false when the engine stops.
func (r *reader) next() (f fetch, ok bool) {
	for !ok {
		select {
		case <-r.engine.stopping:
			return f, false
		case <-r.wake:
		}
		r.mu.Lock()
		if ok = len(r.queue) > 0; ok {
			f, r.queue[0] = r.queue[0], fetch{}
			r.queue = r.queue[1:]
		}
		if len(r.queue) > 0 {
			r.wake.send()
		}
		r.mu.Unlock()
	}
	return f, true
}

// run serves requests to read log entries until the engine stops. A panic fails only the member whose request caused
// it.
func (r *reader) run() {
	var f fetch
	guard("the log reader", func() {
		for ok := true; ok; {
			// Clear the previous request, so that an idle reader does not keep a stopped member in memory.
			f = fetch{}
			if f, ok = r.next(); ok {
				r.read(f)
			}
		}
	}, func(err error) {
		f.slot.member.Fail(err)
		r.engine.running.Go(r.run)
	})
}

// read reads the requested log entries, and passes them or the error to the member. Entries that were truncated or
// compacted in the meantime are left out. The Raft core decides how to handle missing entries and errors.
//
// The budget is charged only now, because a request that waits in the queue holds no memory. Otherwise the requests of a
// restart would exhaust the budget at once, and make each other's reads small.
func (r *reader) read(f fetch) {
	if b := f.budget; b != nil {
		f.MaxBytes = int(min(int64(f.MaxBytes), max(b.Free(), minReadBytes)))
		b.Charge(int64(f.MaxBytes))
		defer b.Release(int64(f.MaxBytes))
	}
	entries, err := r.engine.o.Store.Read(f.slot.group, f.Lo, f.Hi, f.MaxBytes, nil)
	if errors.Is(err, raft.ErrCompacted) {
		entries, err = nil, nil
	}
	if err != nil {
		entries, err = nil, fmt.Errorf("read entries %d to %d of the log: %w", f.Lo, f.Hi, err)
	}
	f.slot.member.Fetched(f.Fetch, entries, err)
}
