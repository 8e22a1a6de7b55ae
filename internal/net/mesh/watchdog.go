package mesh

import (
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// watchdog knows whether a stream moves. Each pong says that something has arrived since the last
// one, so a stream without pongs is lost, in one direction or the other.
//
// A peer of revision 0 takes no pieces, and answers only pings. It gets a ping for each LargeBytes
// of data. A large frame is given time by its size, and is presumed to move meanwhile, unless the
// last one did not arrive.
type watchdog struct {
	mu        sync.Mutex
	heard     time.Time     // the last pong
	partial   bool          // it was for a part of a frame
	receivers []raft.PeerID // of large frames; only appended to
	largeAt   time.Time     // when the first of those was sent

	// For a peer of revision 0.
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

// sendWhole notes a frame for a peer of revision 0, and adds a ping if one is due.
func (w *watchdog) sendWhole(f *Outgoing) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pings) >= maxPings { // far more than flow control lets an honest peer owe
		f.Flags &^= flagPing
		return
	}
	if w.unpinged += f.Bytes; w.unpinged > LargeBytes || f.Flags&flagPing != 0 {
		f.Flags |= flagPing
		w.unpinged, w.pings = 0, append(w.pings, f.Bytes)
	}
}

// isBusy reports whether the peer is in the middle of a large frame.
func (w *watchdog) isBusy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.partial
}

// state returns the time since the last pong, and how many pieces the frame would have that a peer
// of revision 0 is to confirm next.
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
		s.l.judgeSpeed(w.largeAt, time.Since(w.heard), partial)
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

// slowLinkFactor lengthens the limit on silence for a minute after a stream with large frames has
// exceeded it. The link may be too slow for one piece in that time, and no attempt would succeed.
const slowLinkFactor = 4

// judgeSpeed learns from a pong on a stream that has carried large frames since largeAt. If these
// arrive and no pong has been late, the stream before this one was lost, and not slow.
func (l *lane) judgeSpeed(largeAt time.Time, silence time.Duration, partial bool) {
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
		// After times.Orphan a peer of revision 0 ends the stream itself.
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
