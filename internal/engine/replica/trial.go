package replica

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Trier is a state machine that can do a dry run (a trial) of a command before the command is proposed. It mirrors
// bridge.Machine.
type Trier interface {
	// NeedsTrial reports whether cmd needs a dry run before it is proposed.
	NeedsTrial(cmd []byte) bool
	// Try does a dry run of cmd on the local state. It returns the bytes to propose, or an error if cmd must be
	// rejected.
	Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// tryAndAttempt proposes a command once, after a dry run on the local state if the state machine asks for one.
//
// The dry run must see every command that was acknowledged before the call, so a follower first does a linearizable
// read. A stale state could reject a valid command, or accept a command that then panics on every member.
func (r *Replica) tryAndAttempt(ctx context.Context, cmd []byte, o CommandOptions) (Result, error) {
	trier := r.opts.Trier
	if trier == nil || o.restore || !trier.NeedsTrial(cmd) {
		return r.attempt(ctx, cmd, o)
	}
	if result, done, err := r.tryAsLeader(ctx, cmd, o); done {
		return result, err
	}
	if err := r.checkMayWait(o); err != nil {
		return Result{}, r.Wrap("apply", raft.NotAppended, err)
	}
	applied, err := r.Read(ctx, ReadOptions{})
	if err != nil {
		return Result{}, r.Wrap("apply", raft.NotAppended, errors.Unwrap(err))
	}
	cmd, err = r.try(ctx, cmd, raft.LogID{Term: r.view.Load().Term, Index: applied + 1}, true)
	if err != nil && (o.Session == nil || cmd == nil) {
		return Result{}, r.Wrap("apply", raft.NotAppended, err)
	}
	return r.attempt(ctx, cmd, o)
}

// tryAsLeader dry-runs and proposes a command on the leader, skipping the linearizable read of [Replica.tryAndAttempt].
// If it returns false, nothing was appended, and the caller must take the slow path.
//
// No read is needed, because a leader that has committed an entry in its term has all acknowledged commands. The
// proposal is valid only in that term, in case the leader was deposed.
func (r *Replica) tryAsLeader(ctx context.Context, cmd []byte, o CommandOptions) (_ Result, done bool, _ error) {
	v, committed := r.view.Load(), r.published.Committed()
	// Require a leader that has committed an entry in its own term. Every leader begins its term by appending a
	// configuration, so it is enough that the latest configuration is committed.
	if v.Role != core.Leader || committed < v.Configuration.Index || (o.ExpectTerm != 0 && o.ExpectTerm != v.Term) {
		return Result{}, false, nil
	}
	applied, err := r.Read(ctx, ReadOptions{Mode: Stale, AtLeast: committed})
	if err == nil {
		cmd, err = r.try(ctx, cmd, raft.LogID{Term: v.Term, Index: applied + 1}, false)
	}
	if err != nil {
		return Result{}, false, nil
	}
	tied := o
	tied.ExpectTerm = v.Term
	result, err := r.attempt(ctx, cmd, tied)
	termEnded := o.ExpectTerm == 0 && errors.Is(err, raft.ErrTermChanged) && raft.OutcomeOf(err) == raft.NotAppended
	return result, !termEnded, err
}

// try does a dry run of a command on the local state. The command counts as pending meanwhile, so that callers get
// ErrBusy instead of piling up if the state machine hangs.
func (r *Replica) try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error) {
	if err := r.admit(len(cmd)); err != nil {
		return nil, err
	}
	defer r.release(int64(raft.FrameHead + len(cmd)))
	return r.opts.Trier.Try(ctx, cmd, next, confirmed)
}

// checkMayWait rejects a command that must not wait for a leader, such as one with NoForward on a follower. Call it
// before a linearizable read, which would wait.
func (r *Replica) checkMayWait(o CommandOptions) error {
	leader := r.leader.load().ID
	if err := r.CheckMember(); err != nil || !o.NoForward || leader == r.opts.ID {
		return err
	}
	if err := r.ended(); err != nil {
		return err
	}
	if leader == "" {
		return raft.ErrNoLeader
	}
	return raft.ErrNotLeader
}
