package mesh

import (
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// watchdog detects an outgoing stream that makes no progress. The receiver acknowledges data with pongs, so a stream
// without pongs is broken.
//
// Old peers (protocol revision 0) acknowledge only whole frames, and only when pinged. So they are pinged after every
// LargeBytes of data, and get more time for larger frames. Such a frame counts as making progress, unless the previous
// one was lost.
type watchdog struct {
	mu        sync.Mutex
	heard     time.Time     // when the last pong arrived
	partial   bool          // the last pong acknowledged only part of a frame
	receivers []raft.PeerID // the members to which large frames were sent; append-only
	largeAt   time.Time     // when the first large frame was sent

	// The following fields are used only for old peers (protocol revision 0), which acknowledge data only when pinged.
	unpinged int // bytes sent since the last ping
	// pings holds the sizes of the frames that await a pong, oldest first.
	pings []int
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

// sendWhole records a frame for an old peer (protocol revision 0), which acknowledges data only when pinged. It sets
// the frame's ping flag if enough bytes have been sent since the last ping.
func (w *watchdog) sendWhole(f *Outgoing) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Stop pinging if too many pings are unanswered. With a well-behaved peer, flow control keeps their number far
	// lower.
	if len(w.pings) >= maxPings {
		f.Flags &^= flagPing
		return
	}
	w.unpinged += f.Bytes
	if w.unpinged > LargeBytes || f.Flags&flagPing != 0 {
		f.Flags |= flagPing
		w.unpinged, w.pings = 0, append(w.pings, f.Bytes)
	}
}

// isBusy reports whether the peer is in the middle of receiving a large frame.
func (w *watchdog) isBusy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.partial
}

// state returns the time since the last pong, and the size of the oldest unacknowledged frame in units of LargeBytes.
// The size is tracked only for old peers (protocol revision 0).
func (w *watchdog) state() (silence time.Duration, pieces int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pings) > 0 {
		pieces = w.pings[0] / LargeBytes
	}
	return time.Since(w.heard), pieces
}

func (s *outbound) onPong(partial bool) {
	w := &s.watchdog
	w.mu.Lock()
	if !w.largeAt.IsZero() {
		s.l.updateLateAt(w.largeAt, time.Since(w.heard), partial)
	}
	w.heard, w.partial = time.Now(), partial
	if len(w.pings) > 0 {
		if w.pings[0] >= LargeBytes {
			s.l.unconfirmed.Store(false)
		}
		w.pings = w.pings[1:]
	}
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
		silence, pieces := s.watchdog.state()
		limit := times.Silence
		if at := l.lateAt.Load(); at != nil && time.Since(*at) < times.Idle {
			limit *= slowLinkFactor
		}
		if silence >= times.Silence && len(s.watchdog.largeReceivers()) > 0 {
			l.lateAt.Store(new(time.Now()))
		}
		// Allow extra time for a large frame. Cap it at times.Orphan, after which an old peer closes a stream without
		// pings anyway.
		left := min(limit+time.Duration(pieces)*times.Ping, times.Orphan) - silence
		switch {
		case left <= 0:
			s.cancel(errSilent)
			l.peer.onSilence(l)
		case pieces > 0 && !l.unconfirmed.Load():
			s.reportProgress()
		}
		select {
		case <-time.After(min(left, times.Ping)):
		case <-s.ctx.Done():
		}
	}
	if _, pieces := s.watchdog.state(); pieces > 0 {
		l.unconfirmed.Store(true)
	}
}
