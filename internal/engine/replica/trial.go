package replica

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Trier is the same as bridge.Trier: a state machine that can test a command in a trial run before the command is
// proposed.
type Trier interface {
	// NeedsTrial reports whether cmd must be passed to Try.
	NeedsTrial(cmd []byte) bool
	// Try returns the command to propose, or why nothing may be proposed.
	Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error)
}

// tryAndAttempt proposes a command once, after its trial if the state machine asks for one.
//
// The trial sees every command that was acknowledged before the call. An older state could refuse a valid command, or
// pass a command that then panics on every member. A follower therefore begins with a linearizable read.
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

// tryAsLeader is like [Replica.tryAndAttempt], but avoids the round trip of the linearizable read. A leader that has
// committed an entry of its term knows every acknowledged command. The command is proposed with ExpectTerm, so it is
// never committed if that leader has been deposed. The result done is false if the command was not appended, and the
// caller must fall back to the read.
func (r *Replica) tryAsLeader(ctx context.Context, cmd []byte, o CommandOptions) (_ Result, done bool, _ error) {
	v, committed := r.view.Load(), r.published.Committed()
	// The first entry of a term is a configuration, so the latest configuration of a leader is of its own term.
	if v.Role != core.Leader || committed < v.Configuration.Index || o.ExpectTerm != 0 && o.ExpectTerm != v.Term {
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

// try runs the trial of a command. The command counts as pending in the meantime, so that further callers fail with
// ErrBusy if the state machine hangs.
func (r *Replica) try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error) {
	if err := r.admit(len(cmd)); err != nil {
		return nil, err
	}
	defer r.release(int64(raft.FrameHead + len(cmd)))
	return r.opts.Trier.Try(ctx, cmd, next, confirmed)
}

// checkMayWait returns an error if a command must not wait for a leader in the read that precedes its trial. In
// particular, a member that does not lead rejects a command with NoForward.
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
