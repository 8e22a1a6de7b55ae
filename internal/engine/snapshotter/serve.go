package snapshotter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const (
	// MinBytesPerSecond is the lowest allowed rate limit for snapshot transfers: about one chunk per half minute. If
	// chunks were requested less often, a leader could delete the snapshot as unused.
	MinBytesPerSecond = 32 << 10
	maxServing        = 8 // the limit of concurrent requests
	// maxThrottled is how long the rate limit may delay a reply. A request that would wait longer is rejected instead
	// of timing out, and the other member retries it.
	maxThrottled = 5 * time.Second
)

// server answers requests of other members for chunks of snapshots.
type server struct {
	limit   *limiter
	serving atomic.Int64

	mu sync.Mutex
	// refused maps the checksum of each rate-limited request to the time when it was last passed to the snapshot store;
	// see letThrough.
	refused map[uint32]time.Duration
}

// maxRefused is how many rate-limited requests the server remembers. It is ample, because each member that installs a
// snapshot has at most four requests in flight.
const maxRefused = 256

// letThrough reports whether to pass a request to the snapshot store although it exceeds the rate limit. Each distinct
// request passes once per keepAliveInterval. Otherwise the store could delete the snapshot as unused during a slow
// transfer.
func (v *server) letThrough(now time.Duration, request []byte) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.refused, func(_ uint32, at time.Duration) bool { return now-at >= keepAliveInterval })
	key := raft.Checksum(request)
	if _, seen := v.refused[key]; seen || len(v.refused) >= maxRefused {
		return false
	}
	if v.refused == nil {
		v.refused = map[uint32]time.Duration{}
	}
	v.refused[key] = now
	return true
}

// Serve answers another member's request for a part of a snapshot. The caller passes the reply to Release afterwards.
func (s *Snapshotter) Serve(ctx context.Context, request []byte) ([]byte, error) {
	v, all := &s.server, s.o.Shared.sent
	defer v.serving.Add(-1)
	if v.serving.Add(1) > maxServing {
		return nil, fmt.Errorf("snapshots: %w: %d requests are being served", raft.ErrBusy, maxServing)
	}
	exhausted := v.limit.exhausted() || all.exhausted()
	if exhausted && !v.letThrough(s.o.Now(), request) { // reject before reading the disk
		return nil, errThrottled
	}
	into, ok := s.o.Shared.replies.Get().(*[]byte)
	if !ok {
		into = new([]byte)
	}
	reply, err := s.o.Store.Serve(s.o.Now(), request, *into)
	s.replaceDamaged()
	if err == nil && exhausted {
		err = errThrottled
	} else if err == nil {
		err = throttle(ctx, len(reply), v.limit, all)
	}
	if err != nil {
		s.o.Shared.replies.Put(into)
		return nil, err
	}
	return reply, nil
}

// Release returns the buffer of a reply to the pool.
func (s *Snapshotter) Release(reply []byte) { s.o.Shared.replies.Put(&reply) }

// errThrottled rejects a snapshot request that exceeds the rate limit. Its text must not change, because the requesting
// member recognizes the error by its text.
var errThrottled = fmt.Errorf("snapshots: %w: the limit of bytes per second is reached",
	raft.ErrBusy)

// isThrottled reports whether a snapshot's sender has rejected a request because of its rate limit.
func isThrottled(err error) bool {
	return errors.Is(err, transport.ErrServe) && strings.Contains(err.Error(), errThrottled.Error())
}

// throttle waits until both the member's and the Host's rate limits allow a reply of the given size. If the wait would
// exceed maxThrottled, it returns errThrottled, and the bytes count toward neither limit.
func throttle(ctx context.Context, bytes int, own, all *limiter) error {
	now := time.Now()
	a, b := own.reserve(now, bytes), all.reserve(now, bytes)
	wait := max(a.DelayFrom(now), b.DelayFrom(now))
	if wait > maxThrottled {
		a.CancelAt(now)
		b.CancelAt(now)
		return errThrottled
	}
	return sleep(ctx, wait)
}

// sleep waits for d. It returns early, with an error, when ctx ends.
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
