package replica

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Apply proposes a command, and retries until its outcome is final or ctx ends. The [member.Attempts] argument decides
// which failures are retried.
func (r *Replica) Apply(
	ctx context.Context, cmd []byte, o CommandOptions, tries member.Attempts,
) (Result, error) {
	defer r.callers.Remove(r.addCaller(cmd))
	var timed calltime.Call
	result, err := r.applyWithRetries(ctx, cmd, o, tries, &timed)
	r.endCall(ctx, &timed, cmd, err)
	return result, err
}

func (r *Replica) applyWithRetries(
	ctx context.Context, cmd []byte, o CommandOptions, tries member.Attempts, timed *calltime.Call,
) (Result, error) {
	var schemasBy time.Duration
	for caughtUp := false; ; {
		leader, applied := r.leader.load(), r.applied.Load()
		result, err := r.tryAndAttempt(ctx, cmd, o, timed)
		if err == nil {
			return result, nil
		}
		if errors.Is(err, message.ErrCannotApply) {
			timed.Retry(calltime.Upgrade)
			if r.awaitSchemas(ctx, &schemasBy) {
				continue
			}
		} else if o.Version != 0 && !caughtUp && errors.Is(err, raft.ErrVersion) {
			caughtUp = r.catchUpOnVersion(ctx, o.Version)
			if caughtUp {
				continue
			}
		}
		cause := errors.Unwrap(err)
		retry, outcome := tries.Failed(raft.OutcomeOf(err), cause)
		if retry == member.RetryNever || o.NoForward {
			if outcome == raft.OutcomeOf(err) {
				return Result{}, err
			}
			return Result{}, r.Wrap("apply", outcome, cause)
		}
		r.noteRetry(timed, retry)
		if err := r.awaitRetryOf(ctx, retry, leader, applied); err != nil {
			return Result{}, r.Wrap("apply", outcome, fmt.Errorf("%w: %w", cause, err))
		}
		if o.Session != nil && o.Session.Op == message.SessionBegin && !o.Session.IsKey() {
			// Retry opening the client session with a new ID. With the same ID, the first request could arrive very
			// late, and reopen the session after it has expired.
			o.Session.ID = NewSessionID()
		}
	}
}

// attempt proposes a command once, and waits for its outcome.
func (r *Replica) attempt(ctx context.Context, cmd []byte, o CommandOptions, timed *calltime.Call) (Result, error) {
	if err := ctx.Err(); err != nil {
		return Result{}, r.Wrap("apply", raft.NotAppended, err)
	}
	if err := r.CheckMember(); err != nil {
		return Result{}, r.Wrap("apply", raft.NotAppended, err)
	}
	ticket, err := r.admitInTurn(ctx, cmd, &o, timed)
	if err != nil {
		return Result{}, r.notAdmitted(err)
	}
	w := r.newWaiter(cmd, o)
	w.ticket = ticket
	if err := r.inbox.propose(w); err != nil {
		w.release()
		r.recycle(w)
		return Result{}, r.Wrap("apply", raft.NotAppended, err)
	}
	err = w.wait(ctx)
	w.times.addTo(timed, r.opts.Typed != nil)
	if (err != nil && ticket.TookMostOf(timed.Begun, r.now())) || (err == nil && errors.Is(w.err, message.ErrOverloaded)) {
		r.throttle.NoteLate(r.now())
	}
	if err != nil {
		return Result{}, r.Wrap("apply", raft.Unknown, err)
	}
	timed.Ran(w.times.method)
	result, err := w.result, w.err
	r.recycle(w)
	return result, err
}

// Submit implements node.Node.Submit. The caller passes any error from validating the options as err, and Submit then
// fails the command with that error.
func (r *Replica) Submit(cmd []byte, done Callback, o CommandOptions, err error) {
	if err == nil {
		err = r.CheckMember()
	}
	if err == nil {
		err = r.admit(o.bytes(cmd))
	}
	r.submit(cmd, done, o, err)
}

// submit queues a command that has passed admission control. If err is not nil, it instead reports that error to the
// command's callback.
func (r *Replica) submit(cmd []byte, done Callback, o CommandOptions, err error) {
	if err != nil {
		r.callbacks.add(r, refusal{done: done, err: r.notAdmitted(err)})
		return
	}
	w := r.newWaiter(cmd, o)
	w.callerSlot = r.addCaller(w.command[len(w.command)-len(cmd):])
	w.done = done
	if o.waitForRoom {
		w.place = r.enterSubmitWindow(cmd)
	}
	if err := r.inbox.propose(w); err != nil {
		r.refuse(w, raft.NotAppended, err)
	}
}

// awaitRetryOf waits until a failed command is worth retrying. The caller passes the leader and the applied index that
// it saw before the failed attempt.
func (r *Replica) awaitRetryOf(
	ctx context.Context, retry member.Retry, leader raft.Peer, applied raft.Index,
) error {
	switch retry {
	case member.RetryTransfer:
		// Wait for the leadership transfer to produce a new leader. Use a timeout, because this member is not notified
		// if the transfer fails.
		return r.awaitOtherLeader(ctx, leader, r.heartbeatInterval())
	case member.RetryProgress:
		// Back off until a random number of entries has been applied, so that rejected callers don't all retry at once.
		// Limit the wait, because the leader may have room again even if nothing is applied here.
		pause, cancel := context.WithTimeout(ctx, r.heartbeatInterval())
		defer cancel()
		until := applied + 1 + mathrand.N(raft.Index(256))
		if _, err := r.awaitApplied(pause, until, Stale, nil); errors.Is(err, raft.ErrBusy) {
			<-pause.Done()
		}
		return ctx.Err()
	}
	return r.awaitRetry(ctx)
}

// Result is the outcome of an applied command. See node.Result.
type Result struct {
	Index raft.Index
	Term  raft.Term
	Value any
}

// Callback receives the outcome of a submitted command. Done is called exactly once.
type Callback interface{ Done(Result, error) }

// CommandOptions say how a command is proposed. The options of node.Node.Apply set them.
type CommandOptions struct {
	ExpectTerm raft.Term
	NoForward  bool
	Session    *message.Session // nil if the command belongs to no session
	Version    uint32

	waitForRoom bool
	needsTrial  bool // see core.Proposal.NeedsTrial
	restore     bool // the command is a message.RestoreChunk, a part of a backup
	// waitedBefore is set if the command has already waited in an earlier attempt of its call.
	waitedBefore bool
}

// kind returns the kind of the command's entry, or 0 for an ordinary command.
func (o *CommandOptions) kind() raft.EntryKind {
	switch {
	case o.restore:
		return raft.EntryRestore
	case o.Session != nil:
		return raft.EntrySession
	}
	return 0
}

// bytes returns the size of the data in the command's entry.
func (o *CommandOptions) bytes(cmd []byte) int {
	if o.Session != nil {
		return message.SessionHead + len(cmd)
	}
	return len(cmd)
}

// pendingBytes returns how much the command counts against Options.MaxPendingBytes.
func (o *CommandOptions) pendingBytes(cmd []byte) int64 { return int64(raft.FrameHead + o.bytes(cmd)) }

// appendData appends the data of the command's entry to b.
func (o *CommandOptions) appendData(b, cmd []byte) []byte {
	if o.Session != nil {
		b = o.Session.Append(b)
	}
	return append(b, cmd...)
}

// NewSessionID returns a cryptographically random session ID.
func NewSessionID() raft.SessionID {
	var b [message.SessionIDBytes * 6 / 8]byte
	_, _ = rand.Read(b[:]) // never fails
	return raft.SessionID(base64.RawURLEncoding.EncodeToString(b[:]))
}
