// Package retries has the rules for a call's retries and its key's expiry that the clients for HTTP and for gRPC share.
package retries

import (
	"context"
	"math/rand/v2"
	"time"
)

// DefaultTime is how long after the start of a call a retry may still begin.
const DefaultTime = time.Minute

// ShortestBackoff and LongestBackoff bound the delay before a call is retried on the same member.
const ShortestBackoff, LongestBackoff = 25 * time.Millisecond, time.Second

// KeyExpiry returns the expiry of a key whose attempts end at the given time on the group's clock.
//
// All attempts must send the same expiry: a delayed attempt with a later one, or with none, would run again once the group
// has forgotten the key.
func KeyExpiry(end time.Time) time.Time {
	// Add two seconds, because the current time and the expiry may each be rounded down to a whole second.
	return end.Add(2 * time.Second)
}

// IsLate reports whether it is too late to retry, since the service remembers idempotency keys only for a while. It
// also checks the wall clock, because the monotonic clock may stop while the machine is suspended.
func IsLate(lastStart time.Time) bool {
	now := time.Now()
	return now.After(lastStart) || now.Round(0).After(lastStart.Round(0))
}

// Backoff returns the retry delay after all members have been tried the given number of times. It doubles with each round,
// and has jitter, so that clients don't all retry at once.
func Backoff(rounds int) time.Duration {
	pause := min(ShortestBackoff<<min(rounds, 10), LongestBackoff)
	return pause/2 + rand.N(pause/2)
}

// Sleep waits for d, or until ctx ends. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
