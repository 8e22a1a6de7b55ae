package grpcclient

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/internal/net/retries"
)

const (
	// firstPatience is how often an attempt checks whether its server is still well. It doubles with each attempt that is
	// abandoned, so that a call ends even if it makes each server look silent, as a large call on a slow network does.
	firstPatience = 500 * time.Millisecond
	// keyMargin is how long a key outlasts the time for attempts. It covers the last attempt, and an error of the clock's estimate.
	keyMargin = 10 * time.Second
)

var errClosed = status.Error(codes.Canceled, "the connection is closed")

// call is one unary call with all its attempts.
type call struct {
	group *group
	// lastStart is the latest time at which an attempt may begin.
	lastStart time.Time
	// key is empty until the first attempt on a server that applies keys. It has the expiry, which must not change.
	key string
	// maybeApplied is true if an attempt may have been applied.
	maybeApplied bool
	// wentWithoutKey is true if an attempt has reached a server that is not known to apply keys.
	wentWithoutKey bool
	patience       time.Duration
	// failures has an element for each address at which an attempt has failed.
	failures map[string]failures
}

type failures struct {
	count     int
	notBefore time.Time
}

// attemptKey is the context key of an attempt.
type attemptKey struct{ group *group }

// attempt is a call on one link. group.mu guards the fields that change.
type attempt struct {
	link *link
	// isKeyed is true if the server had confirmed that it applies keys when the attempt began.
	isKeyed bool
	// isUnsent is true if the server has certainly not seen the attempt.
	isUnsent bool
	// isAbandoned is true if the client has canceled the attempt, because its server is not well.
	isAbandoned, hasEnded bool
}

// outcome is what has come of an attempt that has failed.
type outcome struct {
	// changed is a value of the trailer grpcwire.Changed.
	changed string
	// retryHelps is true if another attempt may succeed after retryAfter. It does not say whether that is safe.
	retryHelps bool
	retryAfter time.Duration
}

// invoke makes attempts until it has an answer, another attempt would be unsafe, or the time for attempts is over.
func (g *group) invoke(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, send grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	c := &call{group: g, lastStart: time.Now().Add(retries.DefaultTime), patience: firstPatience}
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(c.lastStart) {
		c.lastStart = deadline
	}
	var last error
	for {
		a, err := c.awaitLink(ctx)
		if err != nil {
			return c.giveUp(ctx, err, last)
		}
		var trailer metadata.MD
		attemptCtx, end := c.begin(ctx, a)
		err = send(attemptCtx, method, request, reply, conn, append(slices.Clip(opts), grpc.Trailer(&trailer))...)
		end()
		if err == nil {
			return nil
		}
		if a.isAbandoned && status.Code(err) == codes.Canceled {
			err = status.Errorf(codes.Unavailable, "%s has not answered", a.link.addr)
		}
		o := a.judge(err, trailer)
		if o.changed == grpcwire.Own {
			return err
		}
		afterDoubt := c.maybeApplied
		c.maybeApplied = c.maybeApplied || o.changed != grpcwire.No
		c.wentWithoutKey = c.wentWithoutKey || (!a.isKeyed && !a.isUnsent)
		switch {
		case o.retryHelps && c.maybeApplied && c.wentWithoutKey:
			return c.fail(ctx, status.Code(err), "%s; the call is not repeated, because a server has not confirmed that it applies keys%s",
				status.Convert(err).Message(), g.problemOf(a.link))
		case o.retryHelps:
		case !afterDoubt && o.changed == grpcwire.Maybe && ctx.Err() == nil:
			return err // with its details, because it may come from an interceptor, or from a server without package grpcservice
		default:
			return c.giveUp(ctx, err, nil)
		}
		last = err
		c.noteFailure(a, o)
	}
}

// awaitLink returns the next attempt, once a server may get it.
func (c *call) awaitLink(ctx context.Context) (*attempt, error) {
	g := c.group
	for {
		if err := ctx.Err(); err != nil {
			return nil, status.FromContextError(err).Err()
		}
		now := time.Now()
		g.mu.Lock()
		l := g.best(func(l *link) bool {
			return (l.appliesKeys || !c.maybeApplied) && !now.Before(c.failures[l.addr].notBefore)
		})
		isLate, isClosed, changed := retries.IsLate(c.lastStart), g.isClosed, g.changed
		if l != nil && !isLate {
			a := &attempt{link: l, isKeyed: l.appliesKeys}
			groupTime := now.Round(0).Add(l.clockOffset)
			g.mu.Unlock()
			if a.isKeyed && c.key == "" {
				c.key = grpcwire.FormatKey(rand.Text(), retries.KeyExpiry(groupTime.Add(c.lastStart.Sub(now)+keyMargin)))
			}
			return a, nil
		}
		g.mu.Unlock()
		switch deadline, ok := ctx.Deadline(); {
		case isClosed:
			return nil, errClosed
		case isLate && ok && !now.Before(deadline):
			return nil, status.FromContextError(context.DeadlineExceeded).Err()
		case isLate:
			return nil, status.Errorf(codes.Unavailable, "no attempt has succeeded within %v", retries.DefaultTime)
		}
		wake := c.lastStart.Add(time.Millisecond)
		for _, f := range c.failures {
			if f.notBefore.After(now) && f.notBefore.Before(wake) {
				wake = f.notBefore
			}
		}
		select {
		case <-changed:
		case <-time.After(wake.Sub(now)):
		case <-ctx.Done():
		}
	}
}

// begin returns the context of an attempt, which ends early if the call can be repeated on a better server, or if the member
// has not kept up with its group for too long. The caller must call end when the attempt has returned.
func (c *call) begin(ctx context.Context, a *attempt) (_ context.Context, end func()) {
	g := c.group
	if a.isKeyed {
		ctx = metadata.AppendToOutgoingContext(ctx, grpcwire.GeneratedKey, c.key)
	}
	if c.maybeApplied {
		ctx = metadata.AppendToOutgoingContext(ctx, grpcwire.IsRetry, "1")
	}
	ctx = context.WithValue(ctx, attemptKey{g}, a)
	if !a.isKeyed {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	// A long handler is never cut off while its member is well, or by a short election.
	waitEnds := c.lastStart
	var watch *time.Timer
	watch = time.AfterFunc(c.patience, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if a.hasEnded {
			return
		}
		if a.link.description.Trouble == "" {
			waitEnds = time.Now().Add(retries.DefaultTime)
		}
		mayRepeat := !c.wentWithoutKey && !retries.IsLate(c.lastStart)
		hasBetter := a.link.rank() < ready && g.best(func(l *link) bool { return l.rank() >= ready }) != nil
		if (mayRepeat && hasBetter) || time.Now().After(waitEnds) {
			a.isAbandoned = true
			cancel()
			return
		}
		watch.Reset(c.patience)
	})
	return ctx, func() {
		g.mu.Lock()
		a.hasEnded = true
		g.mu.Unlock()
		watch.Stop()
		cancel()
	}
}

// judge classifies the error of an attempt that has ended.
func (a *attempt) judge(err error, trailer metadata.MD) outcome {
	if a.isUnsent {
		return outcome{changed: grpcwire.No, retryHelps: true}
	}
	changed := grpcwire.Last(trailer[grpcwire.Changed])
	if changed != grpcwire.No && changed != grpcwire.Maybe && changed != grpcwire.Own {
		// The error comes from gRPC, a proxy, another interceptor, or a server without package grpcservice.
		return outcome{changed: grpcwire.Maybe, retryHelps: a.isAbandoned || status.Code(err) == codes.Unavailable}
	}
	milliseconds, err := strconv.ParseUint(grpcwire.Last(trailer[grpcwire.RetryAfter]), 10, 32)
	return outcome{changed, err == nil, time.Duration(milliseconds) * time.Millisecond}
}

// noteFailure delays the next attempt at the same address.
func (c *call) noteFailure(a *attempt, o outcome) {
	if a.isAbandoned {
		c.patience *= 2
	}
	if c.failures == nil {
		c.failures = map[string]failures{}
	}
	count := c.failures[a.link.addr].count
	c.failures[a.link.addr] = failures{count + 1, time.Now().Add(max(o.retryAfter, retries.Backoff(count)))}
}

func (g *group) problemOf(l *link) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if l.problem == nil {
		return ""
	}
	return fmt.Sprintf(" (%s: %v)", l.addr, l.problem)
}

// giveUp returns the call's error. last is the error of the last attempt, if err is another one.
func (c *call) giveUp(ctx context.Context, err, last error) error {
	text := status.Convert(err).Message()
	if last != nil {
		text += "; the last attempt: " + status.Convert(last).Message()
	}
	c.group.mu.Lock()
	defer c.group.mu.Unlock()
	couldServe := func(l *link) bool { return (l.appliesKeys || !c.maybeApplied) && l.description.Trouble == "" }
	if !c.group.isClosed && c.group.best(couldServe) == nil {
		text += "; " + c.group.problems().Error()
	}
	return c.fail(ctx, status.Code(err), "%s", text)
}

// fail returns an error that says whether the call may have been applied.
func (c *call) fail(ctx context.Context, code codes.Code, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if c.maybeApplied {
		// The other codes would say that nothing was applied.
		if !slices.Contains([]codes.Code{codes.DeadlineExceeded, codes.Canceled, codes.AlreadyExists, codes.Internal}, code) {
			code = codes.Unknown
		}
		return status.Error(code, text+"; the call may have been applied, so read the state before you repeat it with another key")
	}
	if outgoing, _ := metadata.FromOutgoingContext(ctx); grpcwire.Last(outgoing[grpcwire.OwnKey]) != "" {
		return status.Error(code, text+"; this call has changed nothing, but an earlier one with its key may have, so keep the key")
	}
	return notApplied{status.New(code, text+"; "+client.ErrNotApplied.Error())}
}

// notApplied is the error of a call that has changed nothing.
type notApplied struct{ status *status.Status }

// Error implements error.
func (e notApplied) Error() string { return e.status.Err().Error() }

// GRPCStatus is for package status.
func (e notApplied) GRPCStatus() *status.Status { return e.status }

// Is is for [errors.Is].
func (e notApplied) Is(target error) bool { return target == client.ErrNotApplied }
