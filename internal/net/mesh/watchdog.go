package mesh

import (
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// watchdog detects an outgoing stream that makes no progress. Each pong proves that data has arrived since the
// previous pong, so a stream without pongs is broken in one direction or the other.
//
// A peer of protocol revision 0 does not accept frames in pieces, and answers only explicit pings. Such a peer is sent
// a ping for each LargeBytes of data, and a large frame gets extra time in proportion to its size. During that time the
// frame is assumed to make progress, unless the previous large frame did not arrive.
type watchdog struct {
	mu        sync.Mutex
	heard     time.Time     // when the last pong arrived
	partial   bool          // the last pong acknowledged only part of a frame
	receivers []raft.PeerID // the members to which large frames were sent; append-only
	largeAt   time.Time     // when the first large frame was sent

	// The following fields are used only for a peer of protocol revision 0.
	unpinged int   // bytes sent since the last ping
	pings    []int // sizes of the frames with an unanswered ping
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

// sendWhole records a frame that is sent unsplit to a peer of protocol revision 0, and adds a ping to it if one is
// due.
func (w *watchdog) sendWhole(f *Outgoing) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pings) >= maxPings { // flow control keeps a well-behaved peer far below this limit
		f.Flags &^= flagPing
		return
	}
	if w.unpinged += f.Bytes; w.unpinged > LargeBytes || f.Flags&flagPing != 0 {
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

// state returns the time since the last pong. For a peer of revision 0, it also returns the size of the oldest
// unacknowledged frame, in units of LargeBytes.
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

// slowLinkFactor multiplies Times.Silence for a minute after a stream with large frames has exceeded that timeout. The
// link may be too slow to carry one piece of a frame within the normal timeout, and then every attempt would fail.
const slowLinkFactor = 4

// updateLateAt updates l.lateAt after a pong on a stream that has carried large frames since largeAt. A late pong shows
// that the link is slow, and keeps the timeout extended. If the frames arrive and no pong is late, the previous stream
// was broken rather than slow, and the normal timeout is restored.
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
		// Wait no longer than times.Orphan, after which a peer of revision 0 ends the stream itself.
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
