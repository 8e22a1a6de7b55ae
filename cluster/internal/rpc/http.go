package rpc

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/jraft-go/jraft/raft"
)

type senderKey struct{}

// Sender returns the process whose request a handler of [ServeHTTP] is serving.
func Sender(ctx context.Context) (raft.PeerID, bool) {
	id, ok := ctx.Value(senderKey{}).(raft.PeerID)
	return id, ok
}

// ServeHTTP adapts h to [Service].Serve, for requests from [Endpoint.RoundTripper]. Requests and responses use the
// format of HTTP/1.1, and are buffered whole, not streamed.
func ServeHTTP(h http.Handler) func(context.Context, raft.PeerID, []byte) ([]byte, error) {
	return func(ctx context.Context, from raft.PeerID, body []byte) ([]byte, error) {
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(body)))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
		}
		r.RemoteAddr = string(from)
		w := &response{header: http.Header{}}
		h.ServeHTTP(w, r.WithContext(context.WithValue(ctx, senderKey{}, from)))
		var reply bytes.Buffer
		err = (&http.Response{
			ProtoMajor: 1, ProtoMinor: 1, StatusCode: cmp.Or(w.status, http.StatusOK), Request: r,
			Header: w.header, ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body),
		}).Write(&reply)
		return reply.Bytes(), err
	}
}

type response struct {
	status int
	header http.Header
	body   bytes.Buffer
}

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.status = cmp.Or(w.status, status)
	}
}

// Write fails once the body is too large. The caller then gets an error, not a truncated body.
func (w *response) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.body.Len() > MaxBytes {
		return 0, raft.ErrTooLarge
	}
	return w.body.Write(b)
}

// RoundTripper returns a transport that sends each HTTP request to the named service of another process. find maps the
// host in the request's URL to that process.
func (e *Endpoint) RoundTripper(
	service string, find func(host string) (raft.Peer, bool),
) http.RoundTripper {
	return roundTripper{e, service, find}
}

type roundTripper struct {
	e       *Endpoint
	service string
	find    func(host string) (raft.Peer, bool)
}

func (t roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	var request bytes.Buffer
	if err := r.Write(&request); err != nil { // Write closes the request's body
		return nil, err
	}
	to, ok := t.find(r.URL.Host)
	if !ok {
		return nil, fmt.Errorf("%w: no process is known as %q", ErrNotServed, r.URL.Host)
	}
	reply, err := t.e.Call(r.Context(), to, t.service, request.Bytes())
	if err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(bytes.NewReader(reply)), r)
}
