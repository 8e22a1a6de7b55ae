package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/statetype"
)

// This file lets the queries of typed.Isolated run without the lock. The design is in
// docs/internals/decisions/0032-isolated-methods.md.

// A copy keeps alive all that commands have replaced since it was made. So only the oldest maxOldCopies may be outdated
// for longer than oldCopyAge. Preferring the oldest lets some reports finish under any load.
const (
	maxOldCopies = 16
	oldCopyAge   = time.Second
)

// yieldEvery is the number of accesses to Maps after which a query lets waiting goroutines have its processor. The Go
// scheduler would do so only after 10 ms, and a write passes through several goroutines.
const yieldEvery = 256

// ErrInterrupted is part of the error of a query that [Store.ViewCopy] has ended early.
var ErrInterrupted = errors.New("the query was interrupted")

var errTooManyCopies = fmt.Errorf("%w: %d earlier queries of this member have been running for over %v, each on its own "+
	"copy of the state; retry later, or ask another member", callerr.ErrLongQueries, maxOldCopies, oldCopyAge)

// sharedCopy is the state between two uses of the write lock. All queries that begin in that time share it.
type sharedCopy struct {
	// view has no State.
	view  View
	state statetype.Copy
	pin   *btree.Pin
	// users counts the running queries, plus one until the copy is outdated.
	users      atomic.Int64
	outdatedAt time.Time
}

// leave reports whether users remain.
func (c *sharedCopy) leave() bool {
	if c.users.Add(-1) > 0 {
		return true
	}
	// An idle group keeps c in copies.outdated.
	c.state = statetype.Copy{}
	c.pin.Release()
	return false
}

// copies keeps track of the copies that queries use.
type copies struct {
	// current is nil until a query needs it. Setting it requires either the store's write lock, or its read lock and mu.
	current atomic.Pointer[sharedCopy]
	mu      sync.Mutex
	// outdated lists the other copies that may have users, the oldest first. The store's write lock guards it.
	outdated []*sharedCopy
}

// outdate must be called whenever the store's write lock has been taken.
func (all *copies) outdate() {
	if c := all.current.Swap(nil); c != nil && c.leave() {
		c.outdatedAt = time.Now()
		all.outdated = append(all.outdated, c)
	}
	all.outdated = slices.DeleteFunc(all.outdated, func(c *sharedCopy) bool { return c.pin.Err() != nil })
	for i := maxOldCopies; i < len(all.outdated) && time.Since(all.outdated[i].outdatedAt) >= oldCopyAge; i++ {
		all.outdated[i].pin.Revoke(errTooManyCopies)
	}
}

// currentCopy returns a copy of the present state. The caller holds the read lock.
func (s *Store) currentCopy() *sharedCopy {
	if c := s.copies.current.Load(); c != nil {
		return c
	}
	s.copies.mu.Lock()
	defer s.copies.mu.Unlock()
	if s.copies.current.Load() == nil {
		c := &sharedCopy{view: s.data.View, state: s.typ.Copy(s.data.State), pin: s.disk.NewPin()}
		c.view.State = nil
		c.state.PinMaps(c.pin)
		c.users.Store(1)
		s.copies.current.Store(c)
	}
	return s.copies.current.Load()
}

// ViewCopy is like [Store.View], but calls f with a copy of the state, and without the lock. It ends f at its next access
// to a Map if ctx ends, if the disk is closed, or if there are too many old copies.
func (s *Store) ViewCopy(ctx context.Context, f func(View)) (err error) {
	q := &query{ctx: ctx}
	err = s.View(func(View) {
		q.copy = s.currentCopy()
		q.copy.users.Add(1)
	})
	if q.copy != nil {
		defer q.copy.leave()
	}
	if err != nil {
		return err
	}
	// f may recover the panic that was to end it, so the panic's value can't decide whether f's result is void.
	defer func() {
		if failure := s.disk.Err(); failure != nil {
			err = fmt.Errorf("%w: %w", raft.ErrFailed, failure)
		} else if q.interrupted.Load() || q.copy.pin.Err() != nil {
			err = fmt.Errorf("%w: %w", ErrInterrupted, q.cause())
		}
		if err != nil {
			_ = recover()
			// f may have started goroutines for which it no longer waits.
			q.copy.pin.Freeze()
		}
	}()
	v := q.copy.view
	v.State = q.copy.state.ForQuery(q)
	btree.RunInterruptible(func() { f(v) })
	return nil
}

// query is the pack.Supervisor of one call of [Store.ViewCopy].
type query struct {
	ctx         context.Context
	copy        *sharedCopy
	interrupted atomic.Bool
	accesses    atomic.Uint32
	// hasGoroutines is set once a goroutine that the query has started was to be interrupted. The query then finishes.
	hasGoroutines atomic.Bool
}

// cause returns why the query must end, or nil.
func (q *query) cause() error { return cmp.Or(q.copy.pin.Err(), q.ctx.Err()) }

// Access implements pack.Supervisor.
func (q *query) Access() {
	if q.accesses.Add(1)%yieldEvery == 0 {
		runtime.Gosched()
	}
	if q.cause() == nil || q.hasGoroutines.Load() {
		return
	}
	q.interrupted.Store(true)
	if btree.IsInterruptible() {
		panic(ErrInterrupted)
	}
	q.hasGoroutines.Store(true)
}
