package node

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// waiter is a command and the caller who waits for its result. At any time it is in one place only:
// the inbox, the member, or the applier's queue.
type waiter struct {
	call
	node    *Node
	command []byte        // a copy; may be dropped once the core has its own
	since   time.Duration // when the loop took it up
	size    int64         // what it counts in Node.pendingBytes; 0: it was not admitted
	options applyOptions
	done    func(Result, error) // from Submit; nil: a caller of Apply waits on call

	result Result
	err    error
}

// maxKeptCommand is the largest command buffer that a waiter keeps for its next use.
const maxKeptCommand = 16 << 10

// newWaiter returns a waiter with a copy of the command.
func (n *Node) newWaiter(cmd []byte, options applyOptions) *waiter {
	w, ok := n.host.memory.waiters.Get().(*waiter)
	if !ok {
		w = &waiter{call: newCall()}
	}
	w.node, w.command = n, w.command[:0]
	if options.session != nil {
		w.command = options.session.Append(w.command)
	}
	w.command = append(w.command, cmd...)
	w.size = int64(raft.FrameHead + len(w.command))
	w.options = options
	return w
}

// recycle takes back a waiter whose answer was used.
func (n *Node) recycle(w *waiter) {
	w.dropLarge()
	w.reset()
	w.node, w.options, w.done, w.result, w.err = nil, applyOptions{}, nil, Result{}, nil
	n.host.memory.waiters.Put(w)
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
		Version:    w.options.version,
		ExpectTerm: w.options.expectTerm, NoForward: w.options.noForward,
	}, !w.Abandoned()
}

// Applied implements apply.Waiter. It runs in the applying goroutine.
func (w *waiter) Applied(at raft.LogID, value any, err error) {
	if e, ok := err.(*raft.Error); ok {
		err = w.node.wrap(e.Op, w.outcome(e.Outcome, e.Err), e.Err)
	}
	if err != nil {
		w.err = err
	} else {
		w.result = Result{Index: at.Index, Term: at.Term, Value: value}
	}
	if w.done != nil {
		n, done, result, err, size := w.node, w.done, w.result, w.err, w.size
		n.recycle(w)
		n.callBack(done, result, err, size)
		return
	}
	w.node.release(w.size)
	w.complete()
}

// Refused implements member.Command.
func (w *waiter) Refused(o raft.Outcome, cause error) { w.node.refuse(w, o, cause) }

// outcome returns what is known about the command. For a command of a session it is not enough that
// the entry is committed: the session may have expired before.
func (w *waiter) outcome(o raft.Outcome, cause error) raft.Outcome {
	if w.options.session != nil && o == raft.Committed && !errors.Is(cause, apply.ErrNoResult) {
		return raft.Unknown
	}
	return o
}

// refuse completes w with an error, from any goroutine but the applier's. A function given to
// Submit is called in a goroutine of its own, because user code must not delay the loop.
func (n *Node) refuse(w *waiter, outcome raft.Outcome, cause error) {
	err := n.wrap("apply", w.outcome(outcome, cause), cause)
	if w.done != nil {
		r := refusal{w.done, err, w.size}
		n.recycle(w)
		n.callbacks.add(n, r)
		return
	}
	w.err = err
	n.release(w.size)
	w.complete()
}
