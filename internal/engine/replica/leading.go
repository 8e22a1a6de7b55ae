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

// WhileLeading does the work of node.Node.WhileLeading, which documents it.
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
		// A read notices a suspension before the loop does, and waits out the trial of a backup.
		if _, err := r.Read(ctx, ReadOptions{Mode: Lease}); err != nil {
			return r.Wrap("lead", raft.NotAppended, errors.Unwrap(err))
		}
		w := r.tenure.begin(ctx, term)
		if w == nil { // lost in the meantime
			continue
		}
		defer r.tenure.finish(w, &r.inbox)
		return f(w.ctx, term)
	}
}

// awaitTenure waits for a [member.Tenure], and returns its term.
func (r *Replica) awaitTenure(ctx context.Context) (raft.Term, error) {
	for {
		_, woken := r.leader.watch() // also by a removal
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

// errTenureEnded is the cause of a context that ends because of the lease.
var errTenureEnded = fmt.Errorf("%w: another member may lead soon", raft.ErrLeadershipLost)

// tenure is the present [member.Tenure], and the work that is done in it.
type tenure struct {
	wanted  atomic.Int32 // calls of WhileLeading
	working atomic.Int32 // of which f is running

	mu      sync.Mutex
	term    raft.Term     // 0: no tenure
	end     time.Duration // when the lease runs out
	expiry  *time.Timer   // calls expire then; nil until there is a tenure
	changed chan struct{} // closed when term changes; nil until somebody watches
	works   []*task
}

// task is one call of a function given to WhileLeading.
type task struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// want counts a call of WhileLeading, or its end.
func (t *tenure) want(delta int32, in *inbox) {
	t.wanted.Add(delta)
	in.poke() // the loop looks at the number
}

func (t *tenure) watch() (raft.Term, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed == nil {
		t.changed = make(chan struct{})
	}
	return t.term, t.changed
}

// begin returns the work of a call in that term; nil: the term's tenure has ended.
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

// set begins a tenure that lasts until end unless it is renewed, or ends it: then the contexts have
// ended when it returns. Only the loop calls it.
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

// expire ends the tenure when the lease has run out. The loop may be late, for instance because the
// logger blocks it, and then another member is about to lead.
func (t *tenure) expire(r *Replica) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.now() >= t.end { // else it was renewed at this moment
		t.change(0, errTenureEnded)
	}
}

// change must be called with the lock held.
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
