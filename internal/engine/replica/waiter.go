package replica

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// waiter is a command and the caller that waits for its result. At any time it is in exactly one place: the inbox, the
// member, or the applier's queue.
type waiter struct {
	call
	replica *Replica
	command []byte        // a copy of the command; may be dropped once the core has made its own
	since   time.Duration // when the command was proposed to the core
	size    int64         // the command's share of Replica.pendingBytes, or 0 if it was not admitted
	options CommandOptions
	done    Callback // the callback of Submit, or nil if a caller of Apply waits on call

	result Result
	err    error
}

// maxKeptCommand is the largest command buffer that a waiter keeps for its next use.
const maxKeptCommand = 16 << 10

// newWaiter returns a waiter with a copy of the command.
func (r *Replica) newWaiter(cmd []byte, options CommandOptions) *waiter {
	w, ok := r.host.memory.waiters.Get().(*waiter)
	if !ok {
		w = &waiter{call: newCall()}
	}
	w.replica, w.command = r, w.command[:0]
	if options.Session != nil {
		w.command = options.Session.Append(w.command)
	}
	w.command = append(w.command, cmd...)
	w.size = int64(raft.FrameHead + len(w.command))
	w.options = options
	return w
}

// recycle returns a waiter to the pool, after its result has been consumed.
func (r *Replica) recycle(w *waiter) {
	w.dropLarge()
	w.reset()
	w.replica, w.options, w.done, w.result, w.err = nil, CommandOptions{}, nil, Result{}, nil
	r.host.memory.waiters.Put(w)
}

func (w *waiter) dropLarge() {
	if cap(w.command) > maxKeptCommand {
		w.command = nil
	}
}

// Proposal implements member.Proposer.
func (w *waiter) Proposal(now time.Duration) (core.Proposal, bool) {
	data := w.command
	w.since = now
	w.dropLarge() // the core makes a copy
	return core.Proposal{
		Data: data, Kind: w.options.kind(), WaitForRoom: w.options.waitForRoom,
		Version:    w.options.Version,
		ExpectTerm: w.options.ExpectTerm, NoForward: w.options.NoForward,
	}, !w.Abandoned()
}

// Applied implements apply.Waiter. It runs in the applying goroutine.
func (w *waiter) Applied(at raft.LogID, value any, err error) {
	if e, ok := err.(*raft.Error); ok {
		err = w.replica.Wrap(e.Op, w.outcome(e.Outcome, e.Err), e.Err)
	}
	if err != nil {
		w.err = err
	} else {
		w.result = Result{Index: at.Index, Term: at.Term, Value: value}
	}
	if w.done != nil {
		r, done, result, err, size := w.replica, w.done, w.result, w.err, w.size
		r.recycle(w)
		r.callBack(done, result, err, size)
		return
	}
	w.replica.release(w.size)
	w.complete()
}

// Refused implements member.Command.
func (w *waiter) Refused(o raft.Outcome, cause error) { w.replica.refuse(w, o, cause) }

// outcome adjusts the outcome of a failed command. For a command of a session, a committed entry does not prove that
// the command took effect, because the session may have expired first.
func (w *waiter) outcome(o raft.Outcome, cause error) raft.Outcome {
	if w.options.Session != nil && o == raft.Committed && !errors.Is(cause, apply.ErrNoResult) {
		return raft.Unknown
	}
	return o
}

// refuse completes w with an error. It may be called from any goroutine except the applier's. A Submit callback is
// called in a separate goroutine, because user code must not delay the loop.
func (r *Replica) refuse(w *waiter, outcome raft.Outcome, cause error) {
	err := r.Wrap("apply", w.outcome(outcome, cause), cause)
	if w.done != nil {
		f := refusal{w.done, err, w.size}
		r.recycle(w)
		r.callbacks.add(r, f)
		return
	}
	w.err = err
	r.release(w.size)
	w.complete()
}
