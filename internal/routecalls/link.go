package routecalls

import (
	"errors"

	"github.com/jraft-go/jraft/raft"
)

// linked is the cause of an error that belongs to a request.
type linked struct {
	error
	request *Request
}

// Unwrap returns the original cause.
func (l *linked) Unwrap() error { return l.error }

// Link returns an error like err, for which [RequestOfError] returns r. service.Status never sees the request, and
// neither does service.Reply behind some middleware. Link skips all errors but a *raft.Error that has changed nothing.
// It records any error in [Summary].HasFailed.
func (r *Request) Link(err error) error {
	if err != nil {
		r.update(func(c *Summary) { c.HasFailed = true })
	}
	refusal, ok := err.(*raft.Error)
	if r == nil || !ok || refusal.Outcome != raft.NotAppended {
		return err
	}
	// Link a copy of the error, because concurrent calls may share the original.
	copied := *refusal
	copied.Err = &linked{refusal.Err, r}
	return &copied
}

// RequestOfError returns the Request to which err is linked, or nil.
func RequestOfError(err error) *Request {
	if l, ok := errors.AsType[*linked](err); ok {
		return l.request
	}
	return nil
}
