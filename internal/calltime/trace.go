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
	return context.WithValue(ctx, traceKey{}, trace)
}

func traceOf(ctx context.Context) Trace {
	if !everTraced.Load() {
		return nil
	}
	trace, _ := ctx.Value(traceKey{}).(Trace)
	return trace
}
