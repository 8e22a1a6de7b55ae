package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// Service handles one kind of request. Each service has its own limits, so that it can't starve the others.
type Service struct {
	// Allow returns why a process may not use the service, or nil. It is called before memory is allocated for a
	// request. It must not block, nor call the endpoint. If it is nil, every process that the transport accepts may use
	// the service.
	Allow func(from raft.PeerID) error
	// Serve handles one request in its own goroutine. It may retain body, but must not modify a reply after returning
	// it. It must return soon after ctx ends, which means that the caller has given up or died. ctx has the
	// caller's deadline.
	Serve func(ctx context.Context, from raft.PeerID, body []byte) ([]byte, error)
	// MaxRequests limits the number of requests in progress, and MaxBytes the total size of those requests and their
	// replies. Further requests are refused with raft.ErrBusy. The defaults are 4,096 and 128 MiB.
	MaxRequests, MaxBytes int
}

// ErrReplyDropped means that a request was served, but its reply exceeded [MaxBytes] or the service's memory limit.
var ErrReplyDropped = errors.New("the request was served, but its reply was dropped")

type service struct {
	Service
	name            string
	requests, bytes int // totals of the requests in progress
}

// Handle registers a service under a name of up to 64 bytes, which is part of the wire format. Requests for an
// unregistered service fail with errors.ErrUnsupported.
func (e *Endpoint) Handle(name string, s Service) {
	s.MaxRequests, s.MaxBytes = cmp.Or(s.MaxRequests, 4096), cmp.Or(s.MaxBytes, 2*MaxBytes)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.services[name] = &service{Service: s, name: name}
}

// admit authorizes a request, and reserves capacity for it. The caller must call release later.
func (e *Endpoint) admit(from raft.PeerID, name []byte, bytes int) (*service, error) {
	s := e.services[string(name)]
	switch {
	case e.closing:
		return nil, raft.ErrStopped
	case s == nil:
		return nil, fmt.Errorf("%w: the peer has no service %.64q: it may be starting",
			errors.ErrUnsupported, name)
	case s.Allow != nil:
		if err := s.Allow(from); err != nil {
			return nil, err
		}
	}
	if s.requests >= s.MaxRequests || s.bytes+bytes > s.MaxBytes {
		return nil, s.busy()
	}
	s.requests++
	s.bytes += bytes
	return s, nil
}

func (s *service) release(bytes int) {
	s.requests--
	s.bytes -= bytes
}

func (s *service) busy() error {
	return fmt.Errorf("%w: service %q has %d requests with %d bytes in progress", raft.ErrBusy,
		s.name, s.requests, s.bytes)
}

// callHandler serves a request. It recovers from panics, so that a remote request can't crash this process.
func (e *Endpoint) callHandler(
	ctx context.Context, s *service, from raft.PeerID, body []byte,
) (reply []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			e.panicLog.Do(func() {
				e.opts.Logger.Error("cluster: a request has panicked, and its caller gets an error",
					"service", s.name, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			})
			reply, err = nil, &callerr.Panic{Cause: fmt.Errorf("%v", p),
				Text: fmt.Sprintf("service %q panicked on process %s, which logs the stack", s.name, e.opts.ID)}
		}
	}()
	reply, err = s.Serve(ctx, from, body)
	if len(reply) > MaxBytes {
		return nil, fmt.Errorf("%w: %w: it has %d bytes, at most %d are allowed", ErrReplyDropped,
			raft.ErrTooLarge, len(reply), MaxBytes)
	}
	return reply, err
}

type requestKey struct {
	from raft.PeerID
	id   uint64
}

// request is the server's state for one incoming request. It exists from the arrival of the first frame until the
// caller has received the reply.
type request struct {
	assembly
	key     requestKey
	from    raft.Peer
	service *service
	bytes   int // this request's share of service.bytes
	// askedAt is when the last frame for this request arrived from the caller, in ticks of the endpoint's timer.
	askedAt int
	cancel  context.CancelFunc
	running bool
	reply   outgoing
}

// takeRequest stores a part of a request, and starts the handler after the last part. After an error, the request will
// never be complete.
func (e *Endpoint) takeRequest(from raft.Peer, f *frame, timeout time.Duration) error {
	key := requestKey{from.ID, f.id}
	r := e.requests[key]
	if r == nil {
		s, err := e.admit(from.ID, f.service, f.total)
		if err != nil {
			return err
		}
		r = &request{key: key, from: from, service: s, bytes: f.total}
		e.requests[key] = r
	}
	r.askedAt = e.now
	if r.cancel == nil && r.add(f) {
		var ctx context.Context
		if timeout > 0 {
			ctx, r.cancel = context.WithTimeout(context.Background(), timeout)
		} else {
			ctx, r.cancel = context.WithCancel(context.Background())
		}
		r.running = true
		e.spawn(func() { e.answer(ctx, r) })
	}
	return nil
}

// takeProbe answers a waiting caller that asks whether its request is still being served. It returns false if any part
// of the request is missing. Callers ask only after delivering all parts, so a restart of this process must have lost
// that part.
func (e *Endpoint) takeProbe(key requestKey) bool {
	r := e.requests[key]
	if r == nil || r.cancel == nil {
		return false
	}
	r.askedAt = e.now
	return true
}

func (e *Endpoint) answer(ctx context.Context, r *request) {
	s, kind := r.service, byte(kindReply)
	reply, err := e.callHandler(ctx, s, r.from.ID, r.body)
	if err != nil {
		kind, reply = kindFailure, e.errors.encode(err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	r.running, r.body = false, nil
	l, err := e.link(r.from)
	if err != nil || ctx.Err() != nil {
		e.abandon(r)
		return
	}
	// Drop a large reply that would exceed MaxBytes. Small replies are exempt, because MaxRequests limits their number.
	if len(reply) > partBytes && s.bytes-r.bytes+len(reply) > s.MaxBytes {
		kind, reply = kindFailure, e.errors.encode(fmt.Errorf("%w: %w", ErrReplyDropped, s.busy()))
	}
	s.bytes += len(reply) - r.bytes
	r.bytes = len(reply)
	r.reply = outgoing{kind: kind, id: r.key.id, body: reply, queue: l.queue(s.name, false), of: r}
	l.push(&r.reply)
}

// abandon cancels a request. Its capacity stays reserved until its handler has returned.
func (e *Endpoint) abandon(r *request) {
	if r.cancel != nil {
		r.cancel()
	}
	if !r.running && e.requests[r.key] == r {
		delete(e.requests, r.key)
		r.service.release(r.bytes)
		r.reply.drop()
	}
}
