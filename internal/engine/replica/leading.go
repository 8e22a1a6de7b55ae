package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// WhileLeading implements node.Node.WhileLeading.
func (r *Replica) WhileLeading(
	ctx context.Context, f func(context.Context, raft.Term) error,
) error {
	r.tenure.want(1, &r.inbox)
	defer r.tenure.want(-1, &r.inbox)
	for {
		term, err := r.awaitTenure(ctx)
		if err != nil {
			return r.Wrap("lead", raft.NotAppended, err)
		}
		// Confirm the lease with a read. The read notices sooner than the event loop if the computer was suspended, and
		// it waits for any trial restore to finish.
		if _, err := r.Read(ctx, ReadOptions{Mode: Lease}); err != nil {
			return r.Wrap("lead", raft.NotAppended, errors.Unwrap(err))
		}
		w := r.tenure.begin(ctx, term)
		if w == nil { // leadership was lost in the meantime
			continue
		}
		defer r.tenure.finish(w, &r.inbox)
		return f(w.ctx, term)
	}
}

// awaitTenure waits for a period of exclusive leadership ([member.Tenure]), and returns its term.
func (r *Replica) awaitTenure(ctx context.Context) (raft.Term, error) {
	for {
		_, woken := r.leader.watch() // woken also fires when this member is removed
		if err := r.CheckMember(); err != nil {
			return 0, err
		}
		term, changed := r.tenure.watch()
		if term != 0 {
			return term, nil
		}
		select {
		case <-changed:
		case <-woken:
		case <-r.ending:
			return 0, r.ended()
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// errTenureEnded is the cause with which the context of WhileLeading is canceled when the lease ends.
var errTenureEnded = fmt.Errorf("%w: another member may lead soon", raft.ErrLeadershipLost)

// tenure tracks the current period of exclusive leadership ([member.Tenure]), and the WhileLeading functions that run
// in it.
type tenure struct {
	wanted  atomic.Int32 // the number of active calls of WhileLeading
	working atomic.Int32 // the number of those calls whose function is running

	mu      sync.Mutex
	term    raft.Term     // 0 outside a period of exclusive leadership
	end     time.Duration // when the lease runs out
	expiry  *time.Timer   // calls expire at end; created on first use
	changed chan struct{} // closed when term changes; created by watch
	works   []*task
}

// task is one call of a function given to WhileLeading.
type task struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// want adds delta to the number of active calls of WhileLeading.
func (t *tenure) want(delta int32, in *inbox) {
	t.wanted.Add(delta)
	in.poke() // the next turn reads the new count
}

func (t *tenure) watch() (raft.Term, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed == nil {
		t.changed = make(chan struct{})
	}
	return t.term, t.changed
}

// begin registers a WhileLeading function for term. It returns nil if exclusive leadership in that term has ended.
func (t *tenure) begin(ctx context.Context, term raft.Term) *task {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term != term {
		return nil
	}
	w := &task{}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	t.works = append(t.works, w)
	t.working.Add(1)
	return w
}

func (t *tenure) finish(w *task, in *inbox) {
	w.cancel(nil)
	t.mu.Lock()
	t.works = slices.DeleteFunc(t.works, func(x *task) bool { return x == w })
	t.mu.Unlock()
	t.working.Add(-1)
	in.poke()
}

// set begins or extends exclusive leadership in term until end, or ends it if term is 0. When it returns, the contexts
// of any previous term are canceled. Only the loop calls it.
func (t *tenure) set(r *Replica, term raft.Term, end time.Duration, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	left := end - r.now()
	if left <= 0 {
		term = 0
	}
	t.end = end
	t.change(term, cause)
	switch {
	case term == 0 && t.expiry != nil:
		t.expiry.Stop()
	case term != 0 && t.expiry != nil:
		t.expiry.Reset(left)
	case term != 0:
		t.expiry = time.AfterFunc(left, func() { t.expire(r) })
	}
}

// expire ends exclusive leadership when the lease has run out. It runs from a timer because the loop may be delayed,
// for instance by a blocking logger, while another member is about to become leader.
func (t *tenure) expire(r *Replica) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.now() >= t.end { // otherwise the lease was just renewed
		t.change(0, errTenureEnded)
	}
}

// change sets the term, and cancels the functions of the previous term. It must be called with the lock held.
func (t *tenure) change(term raft.Term, cause error) {
	if t.term == term {
		return
	}
	for _, w := range t.works {
		w.cancel(cause)
	}
	t.term = term
	if t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
}
