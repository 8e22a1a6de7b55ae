package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// ReadMode says how fresh the state is that a read sees.
type ReadMode uint8

const (
	// ReadIndex is linearizable: the read sees every command that completed before it, on any member.
	// It costs a round of heartbeats, which reads at the same time share (thesis §6.4).
	ReadIndex ReadMode = iota
	// Lease is linearizable as well, and costs no message on a leader with [Options].LeaseReads, while
	// the clocks are right within [Options].ClockDrift. On another member it costs one round trip to
	// the leader, instead of two. While the leader has no lease it is a ReadIndex.
	Lease
	// Stale reads what this member has applied, without any message. It may be arbitrarily old; see
	// [MaxStale] for a bound.
	Stale
)

// ReadOption is an option of [Node.Read] and [Query].
type ReadOption struct {
	mode     ReadMode
	modeSet  bool
	atLeast  raft.Index
	maxStale time.Duration
}

// Mode sets the mode of a read. The default is [ReadIndex].
func Mode(m ReadMode) ReadOption { return ReadOption{mode: m, modeSet: true} }

// AtLeast makes the read wait until this member has applied index i. With the [Result].Index of an
// earlier write, a [Stale] read sees that write, and asks nobody. So a service can return the index
// of each write to its client, which sends it along with the next read to any member.
func AtLeast(i raft.Index) ReadOption { return ReadOption{atLeast: i} }

// MaxStale lets the read miss what was acknowledged within the last d. Then it costs no message on
// any member, while that member hears a leader and d is at least three times
// [Options].HeartbeatInterval. Otherwise the leader is asked. It does not matter whether the
// members' clocks agree.
func MaxStale(d time.Duration) ReadOption { return ReadOption{maxStale: d} }

// merge adds the options of a call to o. A later one replaces an earlier one.
func (o *ReadOption) merge(opts []ReadOption) {
	for i := range opts {
		a := &opts[i]
		if a.modeSet {
			o.mode = a.mode
		}
		o.atLeast = max(o.atLeast, a.atLeast)
		o.maxStale = cmp.Or(a.maxStale, o.maxStale)
	}
}

func (o *ReadOption) validate() error {
	switch {
	case o.mode > Stale:
		return fmt.Errorf("unknown ReadMode %d", o.mode)
	case o.maxStale < 0:
		return fmt.Errorf("MaxStale is %v, need more than 0", o.maxStale)
	}
	return nil
}

// Read returns when the local state machine may be read, with an index that it has applied. Then
// read the state machine directly, or use [Query] for both steps. Read may be called on any member.
// While there is no leader it waits until ctx ends, unless the options allow reading without one.
// On a member that was removed only [Stale] reads without [MaxStale] work; others fail at once with
// [raft.ErrRemoved].
func (n *Node) Read(ctx context.Context, opts ...ReadOption) (raft.Index, error) {
	i, err := n.awaitFresh(ctx, opts)
	if err != nil {
		return 0, err
	}
	if err := n.snapshotter.AwaitState(ctx); err != nil {
		return 0, n.wrap("read", raft.NotAppended, err)
	}
	return i, nil
}

// awaitFresh waits until this member has applied what the read must see.
func (n *Node) awaitFresh(ctx context.Context, opts []ReadOption) (raft.Index, error) {
	var o ReadOption
	o.merge(opts)
	if err := cmp.Or(o.validate(), ctx.Err()); err != nil {
		return 0, n.wrap("read", raft.NotAppended, err)
	}
	from, alone := n.readable(&o)
	if from = max(from, o.atLeast); alone {
		if applied := n.applied.Load(); from <= applied {
			if err := n.ended(); err != nil {
				return 0, n.wrap("read", raft.NotAppended, err)
			}
			return applied, nil
		}
	}
	bounded := o.mode != Stale || o.maxStale > 0
	confirm := ReadIndex
	if alone {
		confirm = Stale
	} else if o.mode == Lease {
		confirm = Lease
	}
	for {
		if err := n.removed(); err != nil && bounded {
			return 0, n.wrap("read", raft.NotAppended, err)
		}
		i, err := n.awaitApplied(ctx, from, confirm)
		if err == nil {
			return i, nil
		}
		// A read changes nothing, so it can be repeated with the next leader.
		if errors.Is(err, raft.ErrNoLeader) || errors.Is(err, raft.ErrLeadershipLost) {
			if err = n.awaitRetry(ctx); err == nil {
				continue
			}
			err = fmt.Errorf("%w: %w", raft.ErrNoLeader, err)
		}
		return 0, n.wrap("read", raft.NotAppended, err)
	}
}

// readable returns the index that must be applied before this member may serve the read without
// asking anybody; false: it has to ask.
func (n *Node) readable(o *ReadOption) (from raft.Index, alone bool) {
	if o.mode == Stale && o.maxStale == 0 {
		return 0, true
	}
	if o.mode != Lease && o.maxStale == 0 {
		return 0, false
	}
	wall := time.Now()
	now := wall.Sub(n.epoch)
	if o.maxStale > 0 {
		if from, alone = n.readables.Within(o.maxStale, now, wall); alone {
			return from, true
		}
	}
	if o.mode == Lease {
		if from, alone = n.readables.Lease(now, wall); alone {
			return from, true
		}
		n.leaseMisses.Add(1)
	}
	return 0, false
}

// WaitApplied waits until this member's state machine has applied index i, or ctx ends.
func (n *Node) WaitApplied(ctx context.Context, i raft.Index) error {
	var err error
	if i > n.applied.Load() {
		_, err = n.awaitApplied(ctx, i, Stale)
	}
	if err == nil {
		err = n.snapshotter.AwaitState(ctx)
	}
	if err != nil {
		return n.wrap("wait", raft.NotAppended, err)
	}
	return nil
}

// maxPendingReads is how many callers may wait in awaitApplied.
const maxPendingReads = 1 << 16

// awaitApplied waits until this member has applied an index, and returns that: until or, unless
// confirm is Stale, the index that the leader names if it is higher.
func (n *Node) awaitApplied(
	ctx context.Context, until raft.Index, confirm ReadMode,
) (raft.Index, error) {
	defer n.pendingReads.Add(-1)
	if n.pendingReads.Add(1) > maxPendingReads {
		return 0, raft.ErrBusy
	}
	r, ok := n.host.memory.readCalls.Get().(*readCall)
	if !ok {
		r = newReadCall()
	}
	r.Until, r.err, r.Lease = until, nil, confirm == Lease
	var err error
	if confirm != Stale {
		err = n.inbox.read(r)
	} else {
		err = n.applied.Add(&r.Read)
	}
	if err != nil {
		return 0, err
	}
	if err := r.wait(ctx); err != nil {
		n.applied.Remove(&r.Read)
		if applied := n.applied.Load(); until > applied {
			err = fmt.Errorf("%w: this member has applied %d, and the call waits for %d", err, applied,
				until)
		}
		return 0, err
	}
	until, err = r.Until, r.err
	r.reset()
	n.host.memory.readCalls.Put(r)
	return until, err
}

// Query calls f when the local state machine may be read, see [Node.Read], and returns f's result.
// The state machine may apply commands while f runs, so f must hold whatever lock protects its
// state. [Node.Restore] on this member tries no backup while f runs.
func Query[T any](
	ctx context.Context, n *Node, f func() (T, error), opts ...ReadOption,
) (T, error) {
	var zero T
	if f == nil {
		return zero, n.wrap("query", raft.NotAppended, errors.New("the function is nil"))
	}
	if _, err := n.awaitFresh(ctx, opts); err != nil {
		return zero, err
	}
	if err := n.snapshotter.HoldState(ctx); err != nil {
		return zero, n.wrap("read", raft.NotAppended, err)
	}
	defer n.snapshotter.ReleaseState()
	return f()
}
