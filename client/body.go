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

func (b *requestBody) isAbsent() bool { return b.current == nil }

// replayable reports whether the body could be sent again now. It may be called concurrently with an attempt.
func (b *requestBody) replayable() bool { return b.stream == nil || b.stream.replayable() }

// isAtMost reports whether the body is absent, or comes from GetBody and has at most size bytes. Such a body can be sent
// quickly.
func (b *requestBody) isAtMost(size int64) bool {
	return b.current == nil || (b.stream == nil && b.length > 0 && b.length <= size)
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

// stream is a request body that can be read only once, and keeps its first [smallBody] bytes for retries. It
// never reads ahead, because the source may be waiting for the response. The HTTP transport may read and close it
// concurrently, even after RoundTrip has returned.
type stream struct {
	source io.ReadCloser

	mu sync.Mutex
	// borrower is the reader given to the latest attempt. The readers of earlier attempts may no longer read the body.
	// It is nil once the underlying body is closed.
	borrower *loan
	// final is true once the body can't be given to another attempt, because a part of it is lost or the request has
	// ended.
	final bool
	// kept has all bytes that were read from the source before final became true.
	kept []byte
	// atEnd is true once the source has returned io.EOF.
	atEnd bool
	// reading is true while an attempt waits for the source.
	reading bool
	// returned is true once the latest attempt has closed its reader of the body.
	returned bool
}

// loan is the handle through which one attempt reads a [stream].
type loan struct {
	stream *stream
	// offset is how many bytes the attempt has read.
	offset int
}

var errBodyTaken = errors.New("client: the request's body was closed, or is being read by another attempt")

// lend returns a reader of the body for a new attempt, and invalidates the previous attempt's reader. It returns nil if
// the body can't be sent again.
func (s *stream) lend() io.ReadCloser {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.final || s.reading {
		return nil
	}
	s.borrower, s.returned = &loan{stream: s}, false
	return s.borrower
}

func (s *stream) replayable() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.final && !s.reading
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
	defer s.mu.Unlock()
	switch {
	case s.borrower != l || s.returned:
		return 0, errBodyTaken
	case l.offset < len(s.kept):
		n := copy(p, s.kept[l.offset:])
		l.offset += n
		return n, nil
	case s.atEnd:
		return 0, io.EOF
	}
	n, err := s.readSource(p)
	l.offset += n
	s.atEnd = err == io.EOF
	s.final = s.final || l.offset > smallBody || (err != nil && !s.atEnd)
	if !s.final {
		s.kept = append(s.kept, p[:n]...)
	}
	return n, err
}

// readSource reads from the source. The caller holds s.mu, which is released meanwhile.
func (s *stream) readSource(p []byte) (int, error) {
	s.reading = true
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.reading = false
	}()
	return s.source.Read(p)
}

// Close implements io.Closer.
func (l *loan) Close() error {
	s := l.stream
	return s.update(func() {
		if s.borrower == l {
			// Only closing the source can interrupt a read that is in progress.
			s.returned, s.final = true, s.final || s.reading
		}
	})
}
