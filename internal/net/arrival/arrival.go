// Package arrival lets a transport tell the caller of its method Call that the reply is still arriving. On a thin link,
// a chunk of a snapshot takes longer than a leader waits for a sign of progress.
package arrival

import "context"

type key struct{}

// WithReport returns a context that asks the transport to call report repeatedly while a slow reply arrives. The
// function must not block. A transport may ignore the request.
func WithReport(ctx context.Context, report func()) context.Context {
	return context.WithValue(ctx, key{}, report)
}

// Report returns the function that was passed to [WithReport], or nil.
func Report(ctx context.Context) func() {
	report, _ := ctx.Value(key{}).(func())
	return report
}
