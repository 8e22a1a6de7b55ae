package service

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/net/leaderheader"
	"github.com/jraft-go/jraft/internal/routecalls"
)

// Responses are written in 64 KiB pieces. The client must read each piece within six times Config.RequestTimeout, which
// comes to a minute by default. There is no limit for the whole response, so a download or a stream lasts as long as
// its client keeps reading.
const (
	pieceBytes       = 64 << 10
	timeoutsPerPiece = 6
	leastPieceTime   = 5 * time.Second
)

// bufferedBytes is how much of a response net/http buffers. Writing that much can't block, so most responses need no
// write deadline. Deadlines are costly in HTTP/2.
const bufferedBytes = 1 << 10

// pieceTime returns the timeout for writing each 64 KiB of a response, or 0 for no timeout.
func (c *Config) pieceTime() time.Duration {
	if c.RequestTimeout == 0 {
		return 0
	}
	return max(timeoutsPerPiece*min(c.RequestTimeout, 24*time.Hour), leastPieceTime)
}

// response wraps a ResponseWriter. It disconnects a client that has stopped reading, and replaces a handler's failure
// with 413 if the request's body was too long. It implements the optional interfaces that handlers check for.
type response struct {
	http.ResponseWriter
	server    *Server
	control   http.ResponseController
	pieceTime time.Duration
	// unpaced disables the automatic write deadlines. It is true if no timeout is configured, or if the handler sets
	// its own deadline.
	unpaced atomic.Bool
	length  int64 // bytes that the handler has written

	body     *requestBody // nil if the request has no body
	replaced bool         // a 413 was sent, so the handler's output is discarded

	// keyed is true if the request is a write with an idempotency key. An earlier attempt of such a write may already
	// have been applied.
	keyed bool
	// request is nil unless one of the program's routes writes the response.
	request *http.Request
	// route records the commands and queries of that route.
	route routecalls.Request
	// ownTag is this process's tag while the response has yet to name a group's leader, and otherwise zero.
	ownTag leaderheader.Tag

	cutoff cutoff
}

func newResponse(w http.ResponseWriter, s *Server) *response {
	r := &response{ResponseWriter: w, server: s, control: *http.NewResponseController(w), pieceTime: s.config.pieceTime()}
	r.unpaced.Store(r.pieceTime == 0)
	return r
}

// begin sets the deadline for the next write to the client.
func (r *response) begin() {
	r.setWriting(true)
	r.limitWrite()
}

// finish sets the deadline for flushing the buffers after the handler has returned.
func (r *response) finish() {
	if r.isHurried() {
		_ = r.control.SetWriteDeadline(time.Now().Add(cutoffTime))
		return
	}
	r.limitWrite()
}

func (r *response) limitWrite() {
	if !r.unpaced.Load() {
		_ = r.control.SetWriteDeadline(time.Now().Add(r.pieceTime)) // if this fails, the write fails too
	}
}

// end clears the write deadline. In HTTP/2, an expired deadline resets the stream even between writes.
func (r *response) end() {
	r.setWriting(false)
	if !r.unpaced.Load() {
		_ = r.control.SetWriteDeadline(time.Time{})
	}
}

// responseOf unwraps any middleware around w. It returns nil if the request did not come through a [Server].
func responseOf(w http.ResponseWriter) *response {
	for {
		switch outer := w.(type) {
		case *response:
			return outer
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return nil
		}
	}
}

// WriteHeader implements http.ResponseWriter.
func (r *response) WriteHeader(status int) {
	if r.request != nil {
		r.markRoute(status)
	}
	if status >= http.StatusOK {
		r.nameLeader()
	}
	if status >= http.StatusInternalServerError {
		// The member may have become unready while the request was waiting for its group.
		r.server.closeIfUnready(r.Header())
	}
	if r.body == nil || !r.body.exceeded.Load() || status < http.StatusBadRequest {
		r.ResponseWriter.WriteHeader(status)
		return
	}
	f := Failure{Next: "make the request smaller",
		Error: fmt.Sprintf("the request's body is longer than %d bytes", r.body.limit)}
	// The request surely had no effect only if the handler has read none of its body, and has sent no command.
	if r.body.read.Load() == 0 && !r.route.Calls().MayHaveChanged() {
		f.Changed = "no"
	}
	if r.keyed {
		f.allowForEarlierAttempt()
	}
	for _, name := range []string{"Content-Length", "Content-Encoding", "Retry-After"} {
		r.Header().Del(name)
	}
	r.body = nil
	_ = write(r, http.StatusRequestEntityTooLarge, f)
	r.replaced = true
}

// Write implements http.ResponseWriter.
func (r *response) Write(p []byte) (written int, err error) {
	if r.replaced {
		return len(p), nil
	}
	r.nameLeader()
	r.length += int64(len(p))
	if r.length <= bufferedBytes {
		return r.ResponseWriter.Write(p)
	}
	defer r.end()
	for {
		r.begin()
		n, err := r.ResponseWriter.Write(p[written:min(written+pieceBytes, len(p))])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// FlushError is for [http.ResponseController].
func (r *response) FlushError() error {
	r.nameLeader()
	r.begin()
	defer r.end()
	return r.control.Flush()
}

// Flush implements http.Flusher.
func (r *response) Flush() { _ = r.FlushError() }

// SetWriteDeadline is for [http.ResponseController].
func (r *response) SetWriteDeadline(t time.Time) error {
	r.unpaced.Store(true)
	return r.control.SetWriteDeadline(t)
}

// Hijack implements http.Hijacker.
func (r *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, buffers, err := r.control.Hijack()
	if err == nil {
		r.unpaced.Store(true)
	}
	return c, buffers, err
}

// CloseNotify implements http.CloseNotifier, which some web frameworks assume.
func (r *response) CloseNotify() <-chan bool {
	return r.ResponseWriter.(interface{ CloseNotify() <-chan bool }).CloseNotify()
}

// Unwrap is for [http.ResponseController].
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }
