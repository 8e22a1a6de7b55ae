package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Stop does the work of node.Node.Stop, which documents it.
func (r *Replica) Stop(ctx context.Context) error {
	r.handOver(ctx)
	r.End(nil)
	select {
	case <-r.host.mode.done(r):
		return nil
	case <-ctx.Done():
		return r.Wrap("stop", raft.NotAppended, ctx.Err())
	}
}

// Done does the work of node.Node.Done, which documents it.
func (r *Replica) Done() <-chan struct{} { return r.done }

// Err does the work of node.Node.Err, which documents it.
func (r *Replica) Err() error {
	if !r.over.Load() {
		return nil
	}
	return r.fault
}

// End makes the member end. With a fault it has failed. Only the first call counts.
func (r *Replica) End(fault error) {
	r.endOnce.Do(func() {
		r.fault = fault
		r.over.Store(true)
		close(r.ending)
		r.cancel(r.ended())
		r.inbox.poke()
	})
}

// Running reports whether the replica has neither failed nor begun to stop.
func (r *Replica) Running() bool { return r.life.Err() == nil }

// ended returns the error that calls fail with; nil: the member runs.
func (r *Replica) ended() error {
	if !r.over.Load() {
		return nil
	}
	return endedBy(r.fault)
}

func endedBy(fault error) error {
	if fault == nil {
		return raft.ErrStopped
	}
	return fmt.Errorf("%w: %w", raft.ErrFailed, apply.ForCallers(fault))
}

// CheckMember returns the error of calls that need a group: [raft.ErrRemoved] if this member was
// removed from its group, see node.Status.Removed; nil if it was not, or was added again.
func (r *Replica) CheckMember() error {
	if !r.view.Load().Removed {
		return r.CheckFull()
	}
	return cmp.Or(r.ended(), raft.ErrRemoved)
}

// catch must be deferred. It turns a panic in a goroutine of the member into the member's fault.
func (r *Replica) catch(where string) {
	p := recover()
	if p == nil {
		return
	}
	r.End(apply.Recovered("the "+where, p))
}

// Left implements engine.Member. It completes all pending calls before it waits for any goroutine,
// because a disk or a state machine that hangs must not keep the callers.
func (l *loop) Left(err error) {
	r := l.replica
	r.End(err)
	r.renewView() // for the last time
	r.published.Publish(&core.Readable{})
	r.closeLinks()
	cause := r.ended()
	r.tenure.set(r, 0, 0, cause)
	r.inbox.close(cause)
	waiters, late := r.applier.Stop(cause)
	l.member.End(cause, waiters, late)
	l.drain(cause)
	l.releaseCache()
	l.publishEnd()
	l.forgetGaps()
	r.opts.Transport.Unregister(r.opts.Group)
	if r.fault != nil {
		log := r.log.With("term", uint64(r.view.Load().Term), "error", r.fault)
		if p := (*apply.Panic)(nil); errors.As(r.fault, &p) {
			log = log.With("stack", string(p.Stack))
		}
		log.Error("raft: member has failed; remove the cause and start it again")
	} else {
		r.log.Info("raft: member has stopped")
	}
	close(r.done)
	r.finish()
}

const closeFailed = "raft: closing the log or the snapshots failed; check the disk before the " +
	"next start"

// finish waits until nothing works for the member any longer. Then its group may get another one.
func (r *Replica) finish() {
	r.host.mode.detach(r)
	_ = r.host.engine.AfterWrites(func() error { return nil }) // or there will be no more writes
	<-r.applier.Ended()
	r.snapshotter.Wait()
	r.verifier.running.Wait()
	r.discarding.Wait()
	<-r.callbacks.drained()
	r.goroutines.wait()
	if err := r.closeStores(); err != nil {
		r.log.Error(closeFailed, "error", err)
	}
	r.host.release(r)
}

// drain refuses the calls that the member has not taken. The inbox must be closed.
func (l *loop) drain(cause error) {
	for _, w := range []*work{l.work, l.replica.inbox.take()} { // the first is of a turn that failed
		if l.work = w; w != nil {
			l.member.Refuse(cause, &w.Inputs)
		}
	}
}
