package service

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// cutoffTime is how long one write of a stream may block once a shutdown has ended that stream. It is short, because
// the handover of leadership waits for all handlers, and a platform may kill the process after ten seconds.
const cutoffTime = time.Second

// cutoff is the part of a [response] that interrupts a blocked write in a shutdown. Ending the stream's context can't
// do that, because the handler is inside Write.
type cutoff struct {
	mu sync.Mutex
	// writing is true while the handler is inside a write that may block. Only then may another goroutine use the
	// response, because net/http recycles a response when its handler returns.
	writing bool
	// hurried is the stream's request once a shutdown has ended the stream, and nil before.
	hurried *http.Request
	// generation changes with each write, so that a timer can tell whether its write is still the current one.
	generation uint64
}

type connKey struct{}

// withConn is the ConnContext of the HTTP server.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// hurry limits the current write and each later one to [cutoffTime].
func (r *response) hurry(request *http.Request) {
	r.cutoff.mu.Lock()
	defer r.cutoff.mu.Unlock()
	r.cutoff.hurried = request
	r.scheduleCutoff()
}

func (r *response) isHurried() bool {
	r.cutoff.mu.Lock()
	defer r.cutoff.mu.Unlock()
	return r.cutoff.hurried != nil
}

func (r *response) setWriting(writing bool) {
	r.cutoff.mu.Lock()
	defer r.cutoff.mu.Unlock()
	r.cutoff.writing = writing
	r.cutoff.generation++
	r.scheduleCutoff()
}

// scheduleCutoff starts the timers for the current write, if the stream has ended. The caller holds the lock.
func (r *response) scheduleCutoff() {
	request := r.cutoff.hurried
	if request == nil || !r.cutoff.writing {
		return
	}
	// In HTTP/1, close the connection directly. A write deadline is not enough, because closing a TLS connection after
	// a timed-out write would block for five more seconds.
	closeAfter := cutoffTime
	if request.ProtoMajor > 1 {
		// Other requests may share the connection, so try to reset only this stream first. The reset can't be sent if
		// the connection itself is blocked.
		r.ifStillWriting(cutoffTime, func() { _ = r.control.SetWriteDeadline(time.Now()) })
		closeAfter += cutoffTime
	}
	if conn, ok := request.Context().Value(connKey{}).(net.Conn); ok {
		r.ifStillWriting(closeAfter, func() { _ = conn.Close() })
	}
}

// ifStillWriting calls f after a delay, unless the current write has returned by then. The caller holds the lock.
func (r *response) ifStillWriting(delay time.Duration, f func()) {
	generation := r.cutoff.generation
	time.AfterFunc(delay, func() {
		r.cutoff.mu.Lock()
		defer r.cutoff.mu.Unlock()
		if r.cutoff.generation == generation {
			f()
		}
	})
}
