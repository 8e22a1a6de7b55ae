package bridge

import (
	"errors"
	"time"
)

// ErrArgument is in the error of a typed call whose argument no member would accept.
var ErrArgument = errors.New("the argument can't be encoded")

// Delayed is an error whose cause lasts for a known time.
type Delayed struct {
	Err  error
	Wait time.Duration
}

// Error implements error.
func (d Delayed) Error() string { return d.Err.Error() }

// Unwrap is for [errors.Is].
func (d Delayed) Unwrap() error { return d.Err }

// KeyKeeper is a state machine with a table of idempotency keys.
type KeyKeeper interface {
	// KeyPressure returns the limit of the table, and until when it is at least three quarters full,
	// and full, if no key is added. It does not wait for commands.
	KeyPressure() (limit uint64, high, full time.Time)
}
