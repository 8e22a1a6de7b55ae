package service

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// cutoffTime is how long a write to a streaming response may block during shutdown. It is short because leadership is
// transferred only after all handlers have returned, and a supervisor may kill the process after ten seconds.
const cutoffTime = time.Second

// cutoff is the part of a [response] that interrupts a blocked write in a shutdown. Ending the stream's context can't
// do that, because the handler is inside Write.
type cutoff struct {
	mu sync.Mutex
	// writing is true while the handler is inside a write. At any other time net/http may have recycled the response,
	// so other goroutines must not use it.
	writing bool
	// hurried is nil until a shutdown cancels the streaming response. It is then set to the HTTP request, so that a
	// blocked write can be interrupted by closing the request's connection.
	hurried *http.Request
	// generation changes with each write, so that a timer can tell whether its write is still the current one.
	generation uint64
}

type connKey struct{}

// withConn is the ConnContext of the HTTP server.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// hurry is called at shutdown. From then on, any write to the response, including one in progress, is aborted if it
// blocks for longer than [cutoffTime].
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

// scheduleCutoff starts timers that abort the current write if it stays blocked. It does nothing unless a shutdown has
// canceled the stream. The caller must hold r.cutoff.mu.
func (r *response) scheduleCutoff() {
	request := r.cutoff.hurried
	if request == nil || !r.cutoff.writing {
		return
	}
	// Abort a blocked HTTP/1 write by closing the connection. With a write deadline instead, closing TLS afterwards
	// would block for five more seconds.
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
