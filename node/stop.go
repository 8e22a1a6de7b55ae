package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Stop ends the member. It completes every pending call, ends the goroutines, closes the stores
// that Start opened, and leaves Options.Transport open. It may be called more than once. The other
// members of a [Host] continue.
//
// A leader first hands leadership to another voter, which takes at most one election timeout.
// Pending calls then fail with [raft.ErrStopped]; use [raft.OutcomeOf] to see what is known about a
// command.
//
// Stop waits until the state machine returns from the call that it is in. If ctx ends before that,
// Stop returns an error and the rest continues in the background. So don't call Stop from the state
// machine or from a function given to [Node.Submit], unless in a new goroutine.
func (n *Node) Stop(ctx context.Context) error {
	n.handOver(ctx)
	n.end(nil)
	closed := n.closed
	if n.host.private {
		closed = n.host.closed
	}
	select {
	case <-closed:
		return nil
	case <-ctx.Done():
		return n.wrap("stop", raft.NotAppended, ctx.Err())
	}
}

// Done returns a channel that is closed when the member has ended, after Stop or a failure, and
// every pending call is completed. See [Node.Err] for the reason. Goroutines of the member may
// still be running; only Stop waits for them.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns why the member failed. It is nil while the member runs, and after Stop.
func (n *Node) Err() error {
	if !n.over.Load() {
		return nil
	}
	return n.fault
}

// end makes the member end. With a fault it has failed. Only the first call counts.
func (n *Node) end(fault error) {
	n.endOnce.Do(func() {
		n.fault = fault
		n.over.Store(true)
		close(n.ending)
		n.cancel(n.ended())
		n.inbox.poke()
	})
}

// ended returns the error that calls fail with; nil: the member runs.
func (n *Node) ended() error {
	if !n.over.Load() {
		return nil
	}
	return endedBy(n.fault)
}

func endedBy(fault error) error {
	if fault == nil {
		return raft.ErrStopped
	}
	return fmt.Errorf("%w: %w", raft.ErrFailed, fault)
}

// removed returns the error of calls that need a group: [raft.ErrRemoved] if this member was
// removed from its group, see [Status].Removed; nil if it was not, or was added again.
func (n *Node) removed() error {
	if !n.status.Load().Removed {
		return nil
	}
	return cmp.Or(n.ended(), raft.ErrRemoved)
}

// catch must be deferred. It turns a panic in a goroutine of the member into the member's fault.
func (n *Node) catch(where string) {
	r := recover()
	if r == nil {
		return
	}
	n.end(apply.Recovered("the "+where, r))
}

// Left implements engine.Member. It completes all pending calls before it waits for any goroutine,
// because a disk or a state machine that hangs must not keep the callers.
func (l *loop) Left(err error) {
	n := l.node
	n.end(err)
	n.readables.Publish(&core.Readable{})
	n.closeLinks()
	cause := n.ended()
	n.tenure.set(n, 0, 0, cause)
	n.inbox.close(cause)
	waiters, late := n.applier.Stop(cause)
	l.member.End(cause, waiters, late)
	l.drain(cause)
	l.releaseCache()
	l.publishEnd()
	l.forgetGap()
	n.opts.Transport.Unregister(n.opts.Group)
	if n.fault != nil {
		log := n.log.With("term", uint64(n.status.Load().Term), "error", n.fault)
		if p := (*apply.Panic)(nil); errors.As(n.fault, &p) {
			log = log.With("stack", string(p.Stack))
		}
		log.Error("raft: member has failed; remove the cause and start it again")
	} else {
		n.log.Info("raft: member has stopped")
	}
	close(n.done)
	n.finish()
}

const closeFailed = "raft: closing the log or the snapshots failed; check the disk before the " +
	"next start"

// finish waits until nothing works for the member any longer. Then its group may get another one.
func (n *Node) finish() {
	if n.host.private {
		n.host.end(n.fault)
	}
	_ = n.host.engine.AfterWrites(func() error { return nil }) // or there will be no more writes
	<-n.applier.Ended()
	n.snapshotter.Wait()
	n.verifier.running.Wait()
	n.discarding.Wait()
	<-n.callbacks.drained()
	if err := n.closeStores(); err != nil {
		n.log.Error(closeFailed, "error", err)
	}
	n.host.release(n)
}

// drain refuses the calls that the member has not taken. The inbox must be closed.
func (l *loop) drain(cause error) {
	for _, w := range []*work{l.work, l.node.inbox.take()} { // the first is of a turn that failed
		if l.work = w; w != nil {
			l.member.Refuse(cause, &w.Inputs)
			l.drainResets(cause)
		}
	}
}
