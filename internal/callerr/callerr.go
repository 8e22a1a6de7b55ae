// Package callerr has the errors of commands and queries that one layer of the library returns, and another must recognize. Some
// of them are also exported by package typed. The errors that users can test for on every call are in package raft.
package callerr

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

// ErrLongQueries is part of the error of a query of typed.Isolated that was ended because older queries keep too many
// copies of the state. A watch runs such a query again. It needs no backoff, because the query was ended after a second.
var ErrLongQueries = fmt.Errorf("%w: too many long queries", raft.ErrBusy)

// QueryMismatch is the error of a query that no replica's program defines as the caller's does. A process with another
// program may be able to serve the request.
type QueryMismatch struct{ Err error }

// Error implements error.
func (e QueryMismatch) Error() string { return e.Err.Error() }

// Unwrap is for [errors.Is].
func (e QueryMismatch) Unwrap() error { return e.Err }

// ErrUndelivered is typed.ErrUndelivered.
var ErrUndelivered = errors.New("events may be undelivered")

// ErrOnlyStaleBackup is part of the error of a backup whose member could not confirm that its state is current. Package admin
// adds the parameter that asks for a stale backup.
var ErrOnlyStaleBackup = errors.New("this member may lack acknowledged writes, so it can take only a stale backup")
