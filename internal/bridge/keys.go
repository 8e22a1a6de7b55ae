package bridge

import (
	"errors"
	"time"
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

// KeyExpired is the error of a command that has reached the log after its idempotency key expired.
type KeyExpired struct {
	// Now is the timestamp of the command's log entry.
	Now time.Time
}

// Error implements error.
func (e KeyExpired) Error() string {
	return "its idempotency key has expired, because the group's time is " + e.Now.Format(time.RFC3339) +
		"; this attempt has not run, but an earlier one may have"
}

// ErrKeyIgnored means that a client has retried a request (see [IsRetry]), but the handler did not pass the
// idempotency key to the command. The command is rejected, because it might be applied twice.
var ErrKeyIgnored = errors.New("the request is the retry of one that may have been applied, and its route ignores the " +
	"idempotency key, so the retry has not run")
