package node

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

// WhileLeading waits until this member leads, calls f once, and returns f's error. It is for work
// that only one member may do at a time, such as a periodic job.
//
// The context of f ends before any other member can lead, and so before any other member's f is
// called, even if this member is cut off or its state machine hangs. [context.Cause] tells why.
// When f begins, the state machine has applied everything that was acknowledged under earlier
// leaders. A transfer of leadership, and [Node.Stop], let f return first, for up to half an
// election timeout.
//
// A context can't stop a function that does not look at it, nor undo a request that is on its way
// to another system. If the process is paused or the machine is suspended, the context may end as
// late as one [Options].HeartbeatInterval after they continue. If a request must not take effect
// late, send the term with it, and have the other system refuse any term lower than the highest
// that it has seen: terms only rise.
//
// The context may also end although this member still leads, for instance when a transfer fails, or
// the wall clock is set.
//
// To do the work again whenever this member leads, let f return nil when its context ends, and call
// WhileLeading in a loop until it returns an error: that of f, or that ctx has ended, or that this
// member was stopped, has failed, or was removed ([raft.ErrStopped], [raft.ErrFailed],
// [raft.ErrRemoved]).
//
// While the leader is in WhileLeading, the voters promise it a lease, as with [Options].LeaseReads.
// So a crash of the leader costs the group up to one election timeout, instead of milliseconds.
func (n *Node) WhileLeading(
	ctx context.Context, f func(ctx context.Context, t raft.Term) error,
) error {
	if f == nil {
		return n.wrap("lead", raft.NotAppended, errors.New("the function is nil"))
	}
	if err := n.opts.unknownToForeign("leases"); err != nil {
		return n.wrap("lead", raft.NotAppended, err)
	}
	n.tenure.want(1, &n.inbox)
	defer n.tenure.want(-1, &n.inbox)
	for {
		term, err := n.awaitTenure(ctx)
		if err != nil {
			return n.wrap("lead", raft.NotAppended, err)
		}
		// A read notices a suspension before the loop does, and waits out the trial of a backup.
		if _, err := n.Read(ctx, Mode(Lease)); err != nil {
			return n.wrap("lead", raft.NotAppended, errors.Unwrap(err))
		}
		w := n.tenure.begin(ctx, term)
		if w == nil { // lost in the meantime
			continue
		}
		defer n.tenure.finish(w, &n.inbox)
		return f(w.ctx, term)
	}
}

// awaitTenure waits for a [member.Tenure], and returns its term.
func (n *Node) awaitTenure(ctx context.Context) (raft.Term, error) {
	for {
		_, woken := n.leader.watch() // also by a removal
		if err := n.removed(); err != nil {
			return 0, err
		}
		term, changed := n.tenure.watch()
		if term != 0 {
			return term, nil
		}
		select {
		case <-changed:
		case <-woken:
		case <-n.ending:
			return 0, n.ended()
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
func (t *tenure) set(n *Node, term raft.Term, end time.Duration, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	left := end - n.now()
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
		t.expiry = time.AfterFunc(left, func() { t.expire(n) })
	}
}

// expire ends the tenure when the lease has run out. The loop may be late, for instance because the
// logger blocks it, and then another member is about to lead.
func (t *tenure) expire(n *Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.now() >= t.end { // else it was renewed at this moment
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
