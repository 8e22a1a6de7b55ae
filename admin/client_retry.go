package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// The pause between the attempts of a call doubles from the first of these values to the second.
const (
	firstRetryPause = 100 * time.Millisecond
	maxRetryPause   = time.Second
)

// attempt is one try of a call. Its client is its own copy.
type attempt func(context.Context, *remote.Client) error

func always(raft.Outcome) bool { return true }
func never(raft.Outcome) bool  { return false }

// onMembers gives an attempt the members that answer, with the leader first. If only is not empty, it gets that member alone.
func onMembers(only raft.PeerID, try attempt) attempt {
	return func(ctx context.Context, r *remote.Client) error {
		members, err := r.Members(ctx, only)
		if err != nil {
			return err
		}
		return try(ctx, members)
	}
}

func (c *Client) prepare() {
	o := remote.Options{Addrs: c.Addrs, Group: c.Group, Transport: c.Transport, ExpectsTLS: c.Transport != nil, Follows: true}
	if o.Transport == nil {
		o.Transport = http.DefaultTransport
	}
	if c.Password != "" {
		o.Header = "Authorization: Bearer " + c.Password
	}
	c.remote, c.err = remote.New(o)
}

// retry makes attempts until one succeeds, a failure will last, or ctx ends. mayRepeat says whether another attempt is safe
// after those so far have had that outcome.
func (c *Client) retry(ctx context.Context, op string, mayRepeat func(raft.Outcome) bool, try attempt) error {
	c.once.Do(c.prepare)
	if c.err != nil {
		return c.wrap(op, raft.NotAppended, fmt.Errorf("admin.Client: %w", c.err))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deadline, hasDeadline := ctx.Deadline()
	// Members give up a little earlier than the caller, so that their answer still arrives, and tells the outcome.
	deadline = deadline.Add(-min(remote.GraceTime, max(time.Until(deadline), 0)/10))
	isLate := func() bool { return ctx.Err() != nil || (hasDeadline && !time.Now().Before(deadline)) }
	base := c.remote
	if hasDeadline {
		base = base.Within(time.Until(deadline))
	}

	outcome := raft.NotAppended
	var reported *remote.Failure
	for pause := firstRetryPause; ; pause = min(2*pause, maxRetryPause) {
		if !hasDeadline {
			deadline = time.Now().Add(maxTime)
		}
		r := base.WithDeadline(deadline)
		err := r.ResolveGroup(ctx)
		if err == nil {
			err = try(ctx, r)
		}
		if err == nil {
			return nil
		}
		f := remote.InContext(err)
		if f.Changed == "yes" {
			return c.wrap(op, raft.Committed, newClientError(f, nil))
		}
		if f.Changed != "no" {
			outcome = raft.Unknown
		}
		// An attempt that the end of ctx has cut short says less than the one before it.
		if reported == nil || ctx.Err() == nil {
			reported = f
		}
		if !isLate() && (!f.Soon || !mayRepeat(outcome)) {
			return c.wrap(op, outcome, newClientError(f, nil))
		}
		if isLate() || !remote.Sleep(ctx, pause) || isLate() {
			return c.wrap(op, outcome, newClientError(reported, cmp.Or(ctx.Err(), context.DeadlineExceeded)))
		}
	}
}

func (c *Client) wrap(op string, outcome raft.Outcome, err error) error {
	return &raft.Error{Op: op, Group: c.Group, Outcome: outcome, Err: err}
}

// clientError is a failure with advice for a program's author, and with the causes that errors.Is finds.
type clientError struct {
	text   string
	causes []error
}

// newClientError converts a failure. ended is the error of the call's context, or nil.
func newClientError(f *remote.Failure, ended error) error {
	text, next := f.Text, ""
	switch {
	case f.FromMember:
		next = f.Next
	case f.Reason == adminjson.CodePassword:
		next = "correct Client.Password"
	case f.Text == remote.ErrHost.Error():
		next = "set Client.Group"
	case f.Changed == "no" && f.Next != "":
		next = "check the members, and the fields of admin.Client"
	}
	if next != "" {
		text += "; " + next
	}
	if ended != nil {
		text = ended.Error() + ": " + text
	}
	isNil := func(err error) bool { return err == nil }
	return &clientError{text, slices.DeleteFunc([]error{causeOf(f.Reason), f.Cause, ended}, isNil)}
}

// Error implements error.
func (e *clientError) Error() string { return e.text }

// Unwrap is for [errors.Is].
func (e *clientError) Unwrap() []error { return e.causes }
