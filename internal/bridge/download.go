package bridge

import "context"

type resetsKey struct{}

// WithReset marks the context of a request whose connection the kernel resets if the process dies before the response ends.
func WithReset(ctx context.Context) context.Context { return context.WithValue(ctx, resetsKey{}, true) }

// Resets reports whether [WithReset] has marked the context.
func Resets(ctx context.Context) bool { return ctx.Value(resetsKey{}) != nil }
