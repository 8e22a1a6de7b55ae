package mesh

import (
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// watchdog detects an outgoing stream that makes no progress. The receiver acknowledges data with pongs, so a stream
// without pongs is broken.
type watchdog struct {
	mu        sync.Mutex
	heard     time.Time     // when the last pong arrived
	partial   bool          // the last pong acknowledged only part of a frame
	receivers []raft.PeerID // the members to which large frames were sent; append-only
	largeAt   time.Time     // when the first large frame was sent
}

func (w *watchdog) addReceivers(msgs []raft.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.largeAt.IsZero() {
		w.largeAt = time.Now()
	}
	for i := range msgs {
		if to := msgs[i].To; len(w.receivers) < maxSenders && !slices.Contains(w.receivers, to) {
			w.receivers = append(w.receivers, to)
		}
	}
}

func (w *watchdog) largeReceivers() []raft.PeerID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.receivers
}

// isBusy reports whether the peer is in the middle of receiving a large frame.
func (w *watchdog) isBusy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.partial
}

// silence returns the time since the last pong.
func (w *watchdog) silence() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.heard)
}

func (s *outbound) onPong(partial bool) {
	w := &s.watchdog
	w.mu.Lock()
	if !w.largeAt.IsZero() {
		s.l.updateLateAt(w.largeAt, time.Since(w.heard), partial)
	}
	w.heard, w.partial = time.Now(), partial
	w.mu.Unlock()
	if partial {
		s.reportProgress()
	}
}

func (s *outbound) reportProgress() {
	for _, id := range s.watchdog.largeReceivers() {
		s.l.t.registry.Delivering(id)
	}
}

// slowLinkFactor multiplies the acknowledgment timeout (Times.Silence) for a minute after a stream with large frames
// has exceeded it. Otherwise a large frame could never cross a very slow link.
const slowLinkFactor = 4

// updateLateAt decides after each pong whether the link is slow, and so needs a longer timeout. A late pong marks it as
// slow. The mark is cleared once pongs have been on time for a while since largeAt, when the stream's first large frame
// was sent.
func (l *lane) updateLateAt(largeAt time.Time, silence time.Duration, partial bool) {
	switch limit, lateAt := l.t.o.Times.Silence, l.lateAt.Load(); {
	case silence >= limit:
		l.lateAt.Store(new(time.Now()))
	case lateAt != nil && !lateAt.After(largeAt) && !partial && time.Since(largeAt) > limit:
		l.lateAt.CompareAndSwap(lateAt, nil)
	}
}

// watch ends the stream when it has been silent for too long.
func (s *outbound) watch() {
	l, times := s.l, &s.l.t.o.Times
	for s.ctx.Err() == nil {
		silence := s.watchdog.silence()
		limit := times.Silence
		if at := l.lateAt.Load(); at != nil && time.Since(*at) < times.Idle {
			limit *= slowLinkFactor
		}
		if silence >= times.Silence && len(s.watchdog.largeReceivers()) > 0 {
			l.lateAt.Store(new(time.Now()))
		}
		left := min(limit, times.Orphan) - silence
		if left <= 0 {
			s.cancel(errSilent)
			l.peer.onSilence(l)
		}
		select {
		case <-time.After(min(left, times.Ping)):
		case <-s.ctx.Done():
		}
	}
}
