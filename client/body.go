package client

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

// requestBody wraps the body of an HTTP request, and rewinds it for retries where possible.
type requestBody struct {
	// current is the body for the next attempt, or nil if the request has none.
	current io.ReadCloser
	// length is the body's size, or 0 if that is unknown.
	length int64
	get    func() (io.ReadCloser, error)
	// stream wraps a body that can be read only once. It is nil if the request has GetBody.
	stream *stream
	// unsent is true until the current body is passed to the HTTP transport. Until then, requestBody is responsible for
	// closing it.
	unsent bool
}

func newRequestBody(r *http.Request) *requestBody {
	if r.Body == nil || r.Body == http.NoBody {
		return &requestBody{}
	}
	b := &requestBody{current: r.Body, length: r.ContentLength, get: r.GetBody, unsent: true}
	if b.get == nil {
		b.stream = &stream{source: r.Body}
		b.current = b.stream.lend()
	}
	return b
}

// replayable reports whether the body can be sent again after an attempt has read it.
func (b *requestBody) replayable() bool { return b.stream == nil }

// isAtMost reports whether the body is absent, or is replayable and has at most size bytes. Such a body can be sent
// quickly.
func (b *requestBody) isAtMost(size int64) bool {
	return b.current == nil || (b.replayable() && b.length > 0 && b.length <= size)
}

// take returns the body for an attempt, which has to close it.
func (b *requestBody) take() io.ReadCloser {
	b.unsent = false
	return b.current
}

// rewind prepares the body for another attempt, and reports whether it could.
func (b *requestBody) rewind() bool {
	var next io.ReadCloser
	switch {
	case b.current == nil:
		return true
	case b.stream != nil:
		next = b.stream.lend()
	default:
		if body, err := b.get(); err == nil {
			next = body
		}
	}
	if next != nil {
		b.current, b.unsent = next, true
	}
	return next != nil
}

// release closes the request's body, or leaves that to an attempt that still uses it. Call it after the last attempt.
func (b *requestBody) release() {
	if b.unsent {
		_ = b.current.Close()
	}
	if b.stream != nil {
		b.stream.release()
	}
}

// stream is a request body that can be read only once, so a retry is possible only until reading begins. The HTTP
// transport may read and close it concurrently, even after RoundTrip has returned.
type stream struct {
	source io.ReadCloser

	mu sync.Mutex
	// borrower is the reader given to the latest attempt. The readers of earlier attempts may no longer read the body.
	// It is nil once the underlying body is closed.
	borrower *loan
	// final is true once the body can't be given to another attempt, because an attempt has begun to read it or the
	// request has ended.
	final bool
	// returned is true once the latest attempt has closed its reader of the body.
	returned bool
}

// loan is the handle through which one attempt reads a [stream].
type loan struct{ stream *stream }

var errBodyTaken = errors.New("client: the request's body was closed, or is being read by another attempt")

// lend returns a reader of the body for a new attempt, and invalidates the previous attempt's reader. It returns nil if
// an attempt has already begun to read.
func (s *stream) lend() io.ReadCloser {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.final {
		return nil
	}
	s.borrower, s.returned = &loan{s}, false
	return s.borrower
}

func (s *stream) release() { _ = s.update(func() { s.final = true }) }

// update runs the given function while holding s.mu. It then closes the underlying body if no attempt will read it any
// more.
func (s *stream) update(change func()) error {
	s.mu.Lock()
	change()
	done := s.borrower != nil && s.final && s.returned
	if done {
		s.borrower = nil
	}
	s.mu.Unlock()
	if done {
		return s.source.Close()
	}
	return nil
}

// Read implements io.Reader.
func (l *loan) Read(p []byte) (int, error) {
	s := l.stream
	s.mu.Lock()
	valid := s.borrower == l && !s.returned
	s.final = s.final || valid
	s.mu.Unlock()
	if !valid {
		return 0, errBodyTaken
	}
	return s.source.Read(p)
}

// Close implements io.Closer.
func (l *loan) Close() error {
	s := l.stream
	return s.update(func() { s.returned = s.returned || s.borrower == l })
}
