package snapshotter

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/jraft-go/jraft/snapshot"
)

// limiter limits the rate at which a member or a Host sends or receives snapshots. It enforces the rate that the user
// has set or, by default, a rate that adapts to the latency of writes; see [pacer].
type limiter struct {
	pacer *pacer

	mu     sync.Mutex
	bucket *rate.Limiter
	// bytesPerSecond is the user's rate limit. Zero selects a rate that adapts to the latency of writes, and a negative
	// value means no limit.
	bytesPerSecond int64
}

// newLimiter returns a limiter whose burst is one chunk of the largest size.
func newLimiter(p *pacer, bytesPerSecond int64) *limiter {
	l := &limiter{pacer: p, bucket: rate.NewLimiter(rate.Inf, snapshot.MaxReplyBytes)}
	l.set(bytesPerSecond)
	return l
}

// set changes the configured rate limit.
func (l *limiter) set(bytesPerSecond int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesPerSecond = bytesPerSecond
	if bytesPerSecond > 0 {
		l.bucket.SetLimit(rate.Limit(bytesPerSecond))
	} else {
		l.bucket.SetLimit(rate.Inf)
	}
}

// fixedRate returns the limit that the user has set, or 0 if there is none.
func (l *limiter) fixedRate() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.bytesPerSecond, 0)
}

// reserve charges a chunk to the limit. The reservation says how long the transfer must wait.
func (l *limiter) reserve(now time.Time, bytes int) *rate.Reservation {
	l.mu.Lock()
	defer l.mu.Unlock()
	adaptive := l.bytesPerSecond == 0
	if adaptive {
		l.bucket.SetLimitAt(now, l.pacer.limit(now))
	}
	r := l.bucket.ReserveN(now, min(bytes, snapshot.MaxReplyBytes))
	l.pacer.transferred(adaptive && r.DelayFrom(now) > paceSlack)
	return r
}

// exhausted reports whether the rate limit would delay a full-size snapshot chunk for longer than maxThrottled.
func (l *limiter) exhausted() bool {
	missing := snapshot.MaxReplyBytes - l.bucket.Tokens()
	return missing > float64(l.bucket.Limit())*maxThrottled.Seconds()
}
