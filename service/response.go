package service

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// A client must take each piece of a response within some request timeouts: a minute by default.
// There is no limit for the whole, so a download or a stream lasts as long as its client reads.
const (
	pieceBytes       = 64 << 10
	timeoutsPerPiece = 6
	leastPieceTime   = 5 * time.Second
)

// bufferedBytes of a response fit into the buffer of net/http, so writing them can't wait for the
// client. Most responses are that short, and in HTTP/2 each deadline is a message to a goroutine.
const bufferedBytes = 1 << 10

// pieceTime returns 0 for no limit.
func (c *Config) pieceTime() time.Duration {
	if c.RequestTimeout == 0 {
		return 0
	}
	return max(timeoutsPerPiece*min(c.RequestTimeout, 24*time.Hour), leastPieceTime)
}

// response drops a client that has stopped reading, and answers 413 for a handler that fails after
// its request has proved too long. It has the optional methods that handlers look for.
type response struct {
	http.ResponseWriter
	control   http.ResponseController
	pieceTime time.Duration
	unpaced   atomic.Bool // there is no limit, or the handler sets its own
	length    int64       // of what the handler has written

	body     *requestBody // nil: it has no limit
	replaced bool         // the handler's response is dropped

	// keyed says that the request is a write with an idempotency key, so it may be the retry of one that was applied.
	keyed bool

	cutoff cutoff
}

func newResponse(w http.ResponseWriter, pieceTime time.Duration) *response {
	r := &response{ResponseWriter: w, control: *http.NewResponseController(w), pieceTime: pieceTime}
	r.unpaced.Store(pieceTime == 0)
	return r
}

// begin limits the time for what is written next.
func (r *response) begin() {
	r.setWriting(true)
	r.limitWrite()
}

// finish limits the time for what is still in the buffers when the handler has returned.
func (r *response) finish() {
	if r.isHurried() {
		_ = r.control.SetWriteDeadline(time.Now().Add(cutoffTime))
		return
	}
	r.limitWrite()
}

func (r *response) limitWrite() {
	if !r.unpaced.Load() {
		_ = r.control.SetWriteDeadline(time.Now().Add(r.pieceTime)) // else the write fails, too
	}
}

// end lifts the limit of begin. In HTTP/2 it would also strike a stream that has nothing to say.
func (r *response) end() {
	r.setWriting(false)
	if !r.unpaced.Load() {
		_ = r.control.SetWriteDeadline(time.Time{})
	}
}

// WriteHeader implements http.ResponseWriter.
func (r *response) WriteHeader(status int) {
	if r.body == nil || !r.body.exceeded.Load() || status < http.StatusBadRequest {
		r.ResponseWriter.WriteHeader(status)
		return
	}
	f := failure{Next: "make the request smaller",
		Error: fmt.Sprintf("the request's body is longer than %d bytes", r.body.limit)}
	if r.body.read.Load() == 0 { // otherwise the handler may have applied a part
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
	if r.length += int64(len(p)); r.length <= bufferedBytes {
		return r.ResponseWriter.Write(p)
	}
	defer r.end()
	for {
		r.begin()
		n, err := r.ResponseWriter.Write(p[written:min(written+pieceBytes, len(p))])
		if written += n; err != nil || written == len(p) {
			return written, err
		}
	}
}

// FlushError is for [http.ResponseController].
func (r *response) FlushError() error {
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

// CloseNotify is for web frameworks that take it for granted.
func (r *response) CloseNotify() <-chan bool {
	return r.ResponseWriter.(interface{ CloseNotify() <-chan bool }).CloseNotify()
}

// Unwrap is for [http.ResponseController].
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }
