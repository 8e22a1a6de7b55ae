package service

import (
	"context"
	"errors"
	"io"
	"math"
	"mime"
	"net/http"
	"sync"
	"sync/atomic"
)

// These set the default of [Config].RequestBodyLimit. It is generous, because a form or JSON body can be several times
// larger than the resulting command.
const (
	leastBodyLimit = 32 << 20
	bodyPerCommand = 8
)

// bodyLimit returns the maximum size of a request's body.
func (c *Config) bodyLimit() int64 {
	switch {
	case c.RequestBodyLimit < 0:
		return math.MaxInt64
	case c.RequestBodyLimit > 0:
		return c.RequestBodyLimit
	}
	return max(leastBodyLimit, bodyPerCommand*int64(c.Node.MaxCommandBytes))
}

// requestBody limits the size of a request's body. It fails in Read rather than before the handler runs, so that a
// route can lift the limit. If Content-Length exceeds the limit, the first Read fails.
type requestBody struct {
	io.ReadCloser
	announced, limit int64
	// request is the request that the routes get.
	request *http.Request
	// cancel cancels the request's context when the body exceeds the limit, or is a form that can't be read.
	// Request.FormValue hides read errors and returns "", so the handler could otherwise submit a command with an empty
	// argument.
	cancel context.CancelFunc

	read             atomic.Int64
	lifted, exceeded atomic.Bool
	closed           atomic.Bool

	// head has the first bytes that were read, at most maxHead.
	headMu sync.Mutex
	head   []byte
}

// maxHead is the size up to which [response.mayHaveSent] searches a body.
const maxHead = 1 << 10

// text returns the beginning of the body, and whether the route has read no more than that. b may be nil.
func (b *requestBody) text() (head string, whole bool) {
	if b == nil {
		return "", false
	}
	b.headMu.Lock()
	defer b.headMu.Unlock()
	return string(b.head), len(b.head) < maxHead && !b.lifted.Load()
}

func (b *requestBody) keepHead(p []byte) {
	b.headMu.Lock()
	defer b.headMu.Unlock()
	b.head = append(b.head, p[:min(len(p), maxHead-len(b.head))]...)
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (n int, err error) {
	if b.lifted.Load() {
		return b.ReadCloser.Read(p)
	}
	if b.announced <= b.limit && !b.exceeded.Load() {
		n, err = b.ReadCloser.Read(p)
		b.keepHead(p[:n])
		// A body that was closed, for instance by middleware that has consumed it, is not a failure of the request.
		if err != nil && err != io.EOF && !b.closed.Load() && !errors.Is(err, http.ErrBodyReadAfterClose) && b.isForm() {
			b.cancel()
		}
		if b.read.Add(int64(n)) <= b.limit {
			return n, err
		}
	}
	b.exceeded.Store(true)
	b.cancel()
	return 0, &http.MaxBytesError{Limit: b.limit}
}

// isForm reports whether Request.FormValue would read the body. A route reads any other body itself, and may go on after
// an error, for instance to store what has arrived before its own deadline.
func (b *requestBody) isForm() bool {
	// Like package http, use the media type even if a parameter is invalid.
	mediaType, _, _ := mime.ParseMediaType(b.request.Header.Get("Content-Type"))
	if mediaType == "multipart/form-data" {
		// Request.MultipartReader sets this field before the route reads the parts itself. FormValue sets it only afterwards.
		return b.request.MultipartForm == nil
	}
	return mediaType == "application/x-www-form-urlencoded"
}

// Close implements io.Closer.
func (b *requestBody) Close() error {
	b.closed.Store(true)
	return b.ReadCloser.Close()
}

// serveCopy passes a copy of a request to h, and then removes the temporary files of a form that h has parsed. An http.Server
// removes such files only if it finds the form in its own request.
func serveCopy(h http.Handler, w http.ResponseWriter, copied *http.Request) {
	inherited := copied.MultipartForm
	defer func() {
		if form := copied.MultipartForm; form != nil && form != inherited {
			_ = form.RemoveAll() // net/http ignores this error too
		}
	}()
	h.ServeHTTP(w, copied)
}
