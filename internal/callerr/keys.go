package callerr

import (
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file has the errors that say what is known about an idempotency key.

// ErrKeyUnused marks a rejected command whose idempotency key is known to be unused, so no earlier attempt was applied
// either. Only then may the client be told that nothing has changed. errors.Is matches it across processes.
var ErrKeyUnused = errors.New("no command has run with the key")

// KeyUnused wraps err so that it also matches [ErrKeyUnused]. The error's text is unchanged. KeyUnused returns nil if
// err is nil.
func KeyUnused(err error) error { return withMark(err, ErrKeyUnused) }

// ErrKeyUnchecked warns that, although this call was rejected, an earlier call with the same idempotency key may have
// been applied. Its opposite is [ErrKeyUnused].
var ErrKeyUnchecked = errors.New("an earlier call with the key may have been applied, so keep the key")

// KeyExpired is [raft.ErrKeyExpired] with the time at which the group has rejected the key.
type KeyExpired struct {
	// Now is the timestamp of the command's log entry.
	Now time.Time
}

// Error implements error.
func (e KeyExpired) Error() string {
	return raft.ErrKeyExpired.Error() + ", because the group's time is " + e.Now.Format(time.RFC3339) +
		"; this attempt has not run, but an earlier one may have"
}

// Unwrap is for [errors.Is].
func (e KeyExpired) Unwrap() error { return raft.ErrKeyExpired }

// ErrAfterLostAnswer marks the [KeyExpired] of a call that has retried by itself. The call's earlier attempt may have run.
var ErrAfterLostAnswer = errors.New("an earlier attempt of this call got no answer")

// AfterLostAnswer wraps err so that it also matches [ErrAfterLostAnswer]. The error's text is unchanged.
func AfterLostAnswer(err error) error { return withMark(err, ErrAfterLostAnswer) }

// ErrKeyIgnored refuses the retry of a request whose earlier attempt may have been applied without its idempotency key.
var ErrKeyIgnored = errors.New("the request is the retry of one that may have been applied, and its route ignores the " +
	"idempotency key, so the retry has not run")

// ErrNumberUnchecked is like [ErrKeyUnchecked], for the command of a session.
var ErrNumberUnchecked = errors.New("an earlier call with this number of the session may have been applied")

// Unchecked adds a warning, such as [ErrKeyUnchecked], to err if a command was rejected before the group has looked for an
// earlier attempt. The outcome stays [raft.NotAppended], which describes only this call.
func Unchecked(err, warning error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, raft.ErrKeyReused) || errors.Is(err, ErrKeyUnused) || errors.Is(err, warning) {
		return err
	}
	return Explain(err, warning)
}

// Explain adds a warning to the error of a call. A *raft.Error keeps its type.
func Explain(err, warning error) error {
	refusal, ok := err.(*raft.Error)
	// A custom typed.Target may have wrapped the *raft.Error.
	if !ok {
		return fmt.Errorf("%w; %w", err, warning)
	}
	// Modify a copy of the error, because concurrent calls may share the original.
	explained := *refusal
	explained.Err = fmt.Errorf("%w; %w", refusal.Err, warning)
	return &explained
}

// IsInterrupted reports whether err only ended the wait for a command's result, as a timeout or shutdown does. A retry
// may still get the result.
func IsInterrupted(err error) bool {
	return raft.IsTimeout(err) || errors.Is(err, raft.ErrStopped) || errors.Is(err, raft.ErrFailed) ||
		errors.Is(err, raft.ErrRemoved) || errors.Is(err, raft.ErrDiverged)
}
