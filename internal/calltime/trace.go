package calltime

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Traced is a call that has ended. node.Call documents it.
type Traced struct {
	Call
	Group  raft.GroupID
	HeldBy string
	Err    error
	// At is the time of day at Call.Ended.
	At time.Time
}

// Trace receives the calls that were made with a context.
type Trace func(context.Context, Traced)

type traceKey struct{}

// tracing is the value of a traceKey.
type tracing struct {
	trace Trace
	// hasPlainQueries is set by [WithPlainQueries].
	hasPlainQueries bool
}

// everTraced spares the calls of a program that never traces the search of their contexts.
var everTraced atomic.Bool

// WithTrace returns a context whose calls are passed to trace, instead of to an earlier trace. If trace is nil, they are
// not traced.
func WithTrace(ctx context.Context, trace Trace) context.Context {
	if trace == nil && traceOf(ctx) == nil {
		return ctx
	}
	if !everTraced.Load() {
		everTraced.Store(true)
	}
	return context.WithValue(ctx, traceKey{}, tracing{trace: trace})
}

// WithPlainQueries returns a context whose trace also gets the calls of node.Query on a plain state machine. That is not
// the default, because programs rely on the calls that node.WithTrace lists.
func WithPlainQueries(ctx context.Context) context.Context {
	trace := traceOf(ctx)
	return context.WithValue(ctx, traceKey{}, tracing{trace, trace != nil})
}

// TracesPlainQueries reports whether the trace of ctx comes from [WithPlainQueries].
func TracesPlainQueries(ctx context.Context) bool { return tracingOf(ctx).hasPlainQueries }

func traceOf(ctx context.Context) Trace { return tracingOf(ctx).trace }

func tracingOf(ctx context.Context) tracing {
	if !everTraced.Load() {
		return tracing{}
	}
	t, _ := ctx.Value(traceKey{}).(tracing)
	return t
}
