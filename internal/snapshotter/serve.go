package snapshotter

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

const (
	// minBytesPerSecond lets a chunk of 1 MiB pass in half a minute. With less, a source would remove
	// the snapshot between two chunks: it keeps it for a minute after each request.
	minBytesPerSecond = 32 << 10
	maxServing        = 8 // requests served at the same time
	// maxThrottled is how long the limit may delay a reply. If it would take longer, the request is
	// refused, and the other member retries; otherwise it would time out.
	maxThrottled = 5 * time.Second
)

// server answers requests of other members for chunks of snapshots.
type server struct {
	limit   *rate.Limiter
	serving atomic.Int64
	replies sync.Pool // of *[]byte
}

// newLimiter returns a limiter that lets any one chunk pass at once, and then delays the next.
func newLimiter(p snapshot.Policy) *rate.Limiter {
	return rate.NewLimiter(rateOf(p), snapshot.MaxReplyBytes)
}

func rateOf(p snapshot.Policy) rate.Limit {
	if p.BytesPerSecond == 0 {
		return rate.Inf
	}
	return rate.Limit(p.BytesPerSecond)
}

func newServer(p snapshot.Policy) server { return server{limit: newLimiter(p)} }

// Serve answers a request of another member. The caller returns the reply to Release.
func (s *Snapshotter) Serve(ctx context.Context, request []byte) ([]byte, error) {
	v := &s.server
	defer v.serving.Add(-1)
	if v.serving.Add(1) > maxServing {
		return nil, fmt.Errorf("snapshots: %w: %d requests are being served", raft.ErrBusy, maxServing)
	}
	if v.exhausted() { // before the disk is read
		return nil, errThrottled
	}
	into, ok := v.replies.Get().(*[]byte)
	if !ok {
		into = new([]byte)
	}
	reply, err := s.o.Store.Serve(s.o.Now(), request, *into)
	s.replaceDamaged()
	if err == nil {
		err = v.throttle(ctx, len(reply))
	}
	if err != nil {
		v.replies.Put(into)
		return nil, err
	}
	return reply, nil
}

// Release takes back the memory of a reply.
func (s *Snapshotter) Release(reply []byte) { s.server.replies.Put(&reply) }

var errThrottled = fmt.Errorf("snapshots: %w: the limit of bytes per second is reached",
	raft.ErrBusy)

// exhausted reports whether a full chunk would be refused now.
func (v *server) exhausted() bool {
	missing := snapshot.MaxReplyBytes - v.limit.Tokens()
	return missing > float64(v.limit.Limit())*maxThrottled.Seconds()
}

func (v *server) throttle(ctx context.Context, bytes int) error {
	r := v.limit.ReserveN(time.Now(), bytes)
	wait := r.Delay()
	if wait > maxThrottled {
		r.Cancel()
		return errThrottled
	}
	return sleep(ctx, wait)
}

// sleep returns early, with an error, when ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
