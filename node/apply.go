package node

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Result is what [Node.Apply] returns for a command.
type Result struct {
	Index raft.Index // of the command's log entry
	Term  raft.Term  // likewise
	Value any        // what Apply of this member's state machine returned
}

// ApplyOption is an option of [Node.Apply] and [Node.Submit].
type ApplyOption func(*applyOptions)

type applyOptions struct {
	expectTerm  raft.Term
	noForward   bool
	waitForRoom bool
	restore     bool             // the command is a part of a backup: a message.RestoreChunk
	session     *message.Session // the command belongs to a session; nil: to none
	version     uint32
}

// kind returns the kind of the command's entry; 0: an ordinary command.
func (o *applyOptions) kind() raft.EntryKind {
	switch {
	case o.restore:
		return raft.EntryRestore
	case o.session != nil:
		return raft.EntrySession
	}
	return 0
}

// bytes returns how much data the command's entry has.
func (o *applyOptions) bytes(cmd []byte) int {
	if o.session != nil {
		return message.SessionHead + len(cmd)
	}
	return len(cmd)
}

// ExpectTerm rejects the command with [raft.ErrTermChanged] unless it is appended to the log in
// term t. So a command that was computed while this member led is not applied under another leader.
func ExpectTerm(t raft.Term) ApplyOption { return func(a *applyOptions) { a.expectTerm = t } }

// NoForward makes a member that is not the leader reject the command with [raft.ErrNotLeader]
// instead of forwarding it. Use [raft.LeaderOf] to find out whom to ask.
func NoForward() ApplyOption { return func(a *applyOptions) { a.noForward = true } }

// Apply replicates a command, and returns its result once this member's state machine has applied
// it. It may be called on any member: followers forward the command to the leader. While there is
// no leader, or leadership is being transferred, Apply waits until ctx ends, unless [NoForward] is
// given. On a member that was removed it fails at once with [raft.ErrRemoved]. The caller may
// change cmd afterwards.
//
// Errors are [*raft.Error]. Use [raft.OutcomeOf] to see whether the command may have been applied
// nevertheless, or whether it is safe to retry. If ctx ends while the command is being replicated,
// the outcome is unknown, because a command can't be taken back.
//
// Don't call Apply from the state machine: it would wait for itself. Use [Node.Submit] there.
func (n *Node) Apply(ctx context.Context, cmd []byte, opts ...ApplyOption) (Result, error) {
	return n.counted(n.applyCommand(ctx, cmd, opts))
}

func (n *Node) applyCommand(ctx context.Context, cmd []byte, opts []ApplyOption) (Result, error) {
	o, err := collect(opts)
	if err == nil {
		err = o.check()
	}
	if err == nil && o.session != nil {
		err = n.opts.unknownToForeign("sessions")
	}
	if err != nil {
		return Result{}, n.wrap("apply", raft.NotAppended, err)
	}
	return n.applyGated(ctx, cmd, o, member.Attempts{Plain: o.session == nil})
}

// collect applies the options of a call.
func collect[T any, F ~func(*T)](opts []F) (T, error) {
	if len(opts) == 0 {
		return *new(T), nil // avoids the allocation of o below
	}
	var o T
	for i, option := range opts {
		if option == nil {
			return o, fmt.Errorf("%T %d of %d is nil", option, i+1, len(opts))
		}
		option(&o)
	}
	return o, nil
}

func (n *Node) applyOnce(ctx context.Context, cmd []byte, o applyOptions) (Result, error) {
	if err := ctx.Err(); err != nil {
		return Result{}, n.wrap("apply", raft.NotAppended, err)
	}
	if err := n.removed(); err != nil {
		return Result{}, n.wrap("apply", raft.NotAppended, err)
	}
	if err := n.admit(o.bytes(cmd)); err != nil {
		return Result{}, n.notAdmitted(err)
	}
	w := n.newWaiter(cmd, o)
	if err := n.inbox.propose(w); err != nil {
		n.release(w.size)
		n.recycle(w)
		return Result{}, n.wrap("apply", raft.NotAppended, err)
	}
	if err := w.wait(ctx); err != nil {
		return Result{}, n.wrap("apply", raft.Unknown, err)
	}
	result, err := w.result, w.err
	n.recycle(w)
	return result, err
}

// Submit does what [Node.Apply] does without waiting: it calls done, exactly once, with what Apply
// would return. The function runs in a goroutine of the member and delays the results of other
// commands, so it must not block. It may call Submit.
//
// Submit does not wait for a leader either: the error is then [raft.ErrNoLeader], or
// [raft.ErrTransferring] while leadership is being transferred. The caller may change cmd
// afterwards. If tens of thousands of rejected commands are waiting for their functions to be
// called, Submit calls done itself.
func (n *Node) Submit(cmd []byte, done func(Result, error), opts ...ApplyOption) {
	o, err := n.submitOptions(opts)
	if err == nil {
		err = n.admit(o.bytes(cmd))
	}
	n.submit(cmd, done, o, err)
}

// submitOptions returns the options of a command, and why it can't be submitted.
func (n *Node) submitOptions(opts []ApplyOption) (applyOptions, error) {
	o, err := collect(opts)
	if err == nil {
		err = o.check()
	}
	if err == nil {
		err = n.removed()
	}
	return o, err
}

// submit queues a command that was admitted or, with an error, refuses one that was not.
func (n *Node) submit(cmd []byte, done func(Result, error), o applyOptions, err error) {
	if done == nil {
		done = func(Result, error) {}
	}
	if err != nil {
		n.callbacks.add(n, refusal{done: done, err: n.notAdmitted(err)})
		return
	}
	w := n.newWaiter(cmd, o)
	w.done = done
	if err := n.inbox.propose(w); err != nil {
		n.refuse(w, raft.NotAppended, err)
	}
}

// maxPendingCommands is how many commands may be accepted and not completed. It is enough for
// 300,000 in a second that take 100 ms each. With more, an overloaded member would only answer
// later: what is pending when the overload ends delays everybody who comes then.
const maxPendingCommands = 1 << 15

// admit counts a command as pending, or returns why there is no room for it.
func (n *Node) admit(bytes int) error {
	if bytes > n.opts.MaxCommandBytes {
		return fmt.Errorf("%w: the command has %d bytes, Options.MaxCommandBytes is %d",
			raft.ErrTooLarge, bytes, n.opts.MaxCommandBytes)
	}
	size := int64(raft.FrameHead + bytes)
	held := n.pendingBytes.Add(size)
	if !n.fits(n.pendingCommands.Add(1), held) || !n.host.pending.Take(held-size, size) {
		n.uncount(size)
		return raft.ErrBusy
	}
	return nil
}

// fits reports whether that much may be pending.
func (n *Node) fits(commands, bytes int64) bool {
	return commands <= maxPendingCommands && bytes <= n.maxPending
}

// notAdmitted returns the error for a command that was refused before it was queued. All that find
// no room share one, because an overloaded member refuses far more commands than it applies.
func (n *Node) notAdmitted(cause error) error {
	if cause != raft.ErrBusy {
		return n.wrap("apply", raft.NotAppended, cause)
	}
	leader := n.leader.peer.Load()
	busy := n.busy.Load()
	if busy == nil || busy.leader != leader {
		busy = &busyError{leader, n.wrap("apply", raft.NotAppended, cause)}
		n.busy.Store(busy)
	}
	return busy.err
}

// busyError is the error of commands that find no room while that leader is known.
type busyError struct {
	leader *raft.Peer
	err    error
}

// release undoes admit for a command of that size; 0: it was not admitted.
func (n *Node) release(size int64) {
	if size > 0 {
		n.host.pending.Release(size)
		n.uncount(size)
	}
}

func (n *Node) uncount(size int64) {
	n.pendingCommands.Add(-1)
	n.pendingBytes.Add(-size)
	n.line.notify()
}
