package bridge

import (
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// ErrArgument is wrapped by the error of a typed call whose argument no member would accept.
var ErrArgument = errors.New("the argument can't be encoded")

// Delayed wraps a temporary error, and says how long the caller should wait before retrying.
type Delayed struct {
	Err  error
	Wait time.Duration
}

// Error implements error.
func (d Delayed) Error() string { return d.Err.Error() }

// Unwrap is for [errors.Is].
func (d Delayed) Unwrap() error { return d.Err }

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

// ErrKeyIgnored means that a client has retried a request (see [IsRetry]), but the handler did not pass the
// idempotency key to the command. The command is rejected, because it might be applied twice.
var ErrKeyIgnored = errors.New("the request is the retry of one that may have been applied, and its route ignores the " +
	"idempotency key, so the retry has not run")

// ErrNumberUnchecked is like [ErrKeyUnchecked], for the command of a session.
var ErrNumberUnchecked = errors.New("an earlier call with this number of the session may have been applied")

// Unchecked adds a warning, such as [ErrKeyUnchecked], to err if a command was rejected before the group has looked for an
// earlier attempt. The outcome stays [raft.NotAppended], which describes only this call.
func Unchecked(err, warning error) error {
	if raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, raft.ErrKeyReused) || errors.Is(err, ErrKeyUnused) {
		return err
	}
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
