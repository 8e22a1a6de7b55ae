package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// maxOpen is how many requests of one process are served at a time.
const maxOpen = 64

var errForgotten = errors.New("the process has abandoned the request, or was restarted")

// Server serves the requests that other processes relay to this one.
type Server struct {
	handler http.Handler
	log     *slog.Logger

	mu     sync.Mutex
	open   map[raft.PeerID]map[uint64]*openRequest
	closed bool
}

// NewServer returns a Server that passes requests to h.
func NewServer(h http.Handler, log *slog.Logger) *Server {
	return &Server{handler: h, log: log, open: map[raft.PeerID]map[uint64]*openRequest{}}
}

// Close cancels all requests, and refuses new ones.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, requests := range s.open {
		for _, r := range requests {
			r.cancel()
		}
	}
}

// Answer handles one message that another process has sent with a [Call] as part of a relayed HTTP request, and returns
// the reply.
func (s *Server) Answer(ctx context.Context, from raft.PeerID, message []byte) ([]byte, error) {
	h, data, err := decode(message)
	if err != nil {
		return nil, err
	}
	r, err := s.find(from, h)
	if err != nil {
		return nil, err
	}
	r.idle.Reset(idleTime)
	if h.Abort {
		r.cancel()
	}
	if h.Abort || h.Keep {
		return encode(head{}, nil), nil
	}
	var in chan<- piece
	if h.Sends {
		in, data = r.in, slices.Clone(data)
	}
	hold := time.NewTimer(holdTime)
	defer hold.Stop()
	for taken := false; ; taken, in = true, nil {
		select {
		case in <- piece{head{Last: h.Last}, data}:
			if h.Last {
				// The request body is complete. Wait for the response before replying, so that a short HTTP request
				// takes only one round trip.
				continue
			}
			return encode(head{Taken: true}, nil), nil
		case p := <-r.out:
			p.Taken = taken
			return encode(p.head, p.data), nil
		case <-hold.C:
			return encode(head{Taken: taken}, nil), nil
		case <-r.abandoned:
			return nil, errForgotten
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// lookUp returns the open request with the given ID, or nil. It searches the requests of all senders, because the
// messages of one request may be forwarded by different processes. IDs are random, so they don't collide between
// senders.
func (s *Server) lookUp(id uint64) *openRequest {
	for _, requests := range s.open {
		if r := requests[id]; r != nil {
			return r
		}
	}
	return nil
}

// find returns the relayed HTTP request that the message with header h belongs to. For the first message of a request,
// it creates the request, and starts the HTTP handler.
func (s *Server) find(from raft.PeerID, h head) (*openRequest, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r := s.lookUp(h.ID); {
	case s.closed:
		return nil, raft.ErrStopped
	case r != nil:
		return r, nil
	case h.Method == "":
		return nil, errForgotten
	case len(s.open[from]) >= maxOpen:
		return nil, fmt.Errorf("%w: %d relayed requests are open", raft.ErrBusy, maxOpen)
	}
	ctx, cancel := context.WithCancel(context.Background())
	request, err := http.NewRequestWithContext(ctx, h.Method, h.URL, http.NoBody)
	if err != nil {
		cancel()
		return nil, err
	}
	r := &openRequest{ctx: ctx, cancel: cancel, idle: time.AfterFunc(idleTime, cancel),
		abandoned: make(chan struct{}), in: make(chan piece, 1), out: make(chan piece),
		header: http.Header{}}
	if h.Sends {
		request.Body, request.ContentLength = io.NopCloser(r), h.Length
		request.Header.Set("Content-Type", h.Type)
	}
	if h.FromPage {
		request.Header.Set(PageHeader, "true")
	}
	if s.open[from] == nil {
		s.open[from] = map[uint64]*openRequest{}
	}
	s.open[from][h.ID] = r
	go func() {
		defer s.forget(from, h.ID, r)
		s.serve(r, request)
	}()
	return r, nil
}

func (s *Server) forget(from raft.PeerID, id uint64, r *openRequest) {
	r.idle.Stop()
	r.cancel()
	close(r.abandoned)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open[from], id)
	if len(s.open[from]) == 0 {
		delete(s.open, from)
	}
}

// serve runs the handler. Like package http, it aborts the response if the handler panics.
func (s *Server) serve(r *openRequest, request *http.Request) {
	defer func() {
		cause := recover()
		if cause != nil && cause != http.ErrAbortHandler {
			s.log.Error("a relayed request has panicked", "cause", cause, "stack", string(debug.Stack()))
		}
		r.next.Last, r.next.Abort = true, cause != nil
		// Ignore the error, which means that the client is no longer waiting.
		_ = r.send()
	}()
	s.handler.ServeHTTP(r, request)
	r.WriteHeader(http.StatusOK)
}

type piece struct {
	head
	data []byte
}

// openRequest is a relayed request in progress. The handler uses it both as the request body and as its ResponseWriter.
type openRequest struct {
	ctx    context.Context
	cancel context.CancelFunc
	idle   *time.Timer
	// abandoned is closed when the HTTP handler has returned, and no more response data will follow.
	abandoned chan struct{}
	in, out   chan piece

	// Only the handler's goroutine uses the remaining fields.
	unread    piece
	next      piece
	header    http.Header
	responded bool
}

// Read implements io.Reader.
func (r *openRequest) Read(p []byte) (int, error) {
	for len(r.unread.data) == 0 {
		if r.unread.Last {
			return 0, io.EOF
		}
		select {
		case r.unread = <-r.in:
		case <-r.ctx.Done():
			return 0, r.ctx.Err()
		}
	}
	n := copy(p, r.unread.data)
	r.unread.data = r.unread.data[n:]
	return n, nil
}

// Header implements http.ResponseWriter.
func (r *openRequest) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *openRequest) WriteHeader(status int) {
	if r.responded {
		return
	}
	r.responded, r.next.Status, r.next.Header = true, status, r.header.Clone()
	// The length travels outside the header, because the receiver copies the whole header into a response that its
	// middleware may compress.
	r.next.Length, _ = strconv.ParseInt(r.header.Get("Content-Length"), 10, 64)
	r.next.Header.Del("Content-Length")
}

// Write implements http.ResponseWriter.
func (r *openRequest) Write(p []byte) (written int, err error) {
	r.WriteHeader(http.StatusOK)
	for written < len(p) && err == nil {
		n := min(len(p)-written, pieceBytes-len(r.next.data))
		r.next.data = append(r.next.data, p[written:written+n]...)
		written += n
		if len(r.next.data) == pieceBytes {
			err = r.send()
		}
	}
	return written, err
}

func (r *openRequest) send() error {
	if err := r.ctx.Err(); err != nil {
		return err
	}
	select {
	case r.out <- r.next:
		r.next = piece{}
		return nil
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
}
