package remote

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"time"
)

// withPatience returns a context for a request, which ends when the member has not answered within the limit. The
// limit begins anew after the lookup of the member's name, because a dead name server says nothing about the member.
func withPatience(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(limit, func() { cancel(silentFor(limit)) })
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { timer.Stop() },
		DNSDone:  func(httptrace.DNSDoneInfo) { timer.Reset(limit) },
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// silentFor is the error of a member that has not answered for that long.
type silentFor time.Duration

// Error implements error.
func (s silentFor) Error() string {
	return fmt.Sprintf("no answer within %v", time.Duration(s).Round(time.Millisecond))
}

// Unwrap makes the error count as a timeout.
func (silentFor) Unwrap() error { return context.DeadlineExceeded }

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
