package tcptransport

import (
	"bytes"
	"context"
	"sync"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// callServer serves the requests of Transport.Call that arrive on one incoming connection.
type callServer struct {
	*accepted
	t       *Transport
	room    chan struct{} // a semaphore that limits the calls in progress
	writing chan struct{} // a fair lock for writes, so that large replies take turns

	mu      sync.Mutex
	cancels map[uint32]context.CancelFunc
}

func (t *Transport) serveCalls(c *accepted) error {
	// Allow twice MaxCalls, because calls that the peer has canceled may still be finishing.
	s := &callServer{accepted: c, t: t, room: make(chan struct{}, 2*mesh.MaxCalls),
		writing: make(chan struct{}, 1), cancels: make(map[uint32]context.CancelFunc)}
	ctx, cancel := context.WithCancel(t.mesh.Context())
	defer cancel()
	for {
		// Close the connection if no request arrives for twice the idle time. A live peer would have closed it by then.
		c.timeout.Reset(2 * t.o.Times.Idle)
		h, err := c.r.head()
		if err != nil {
			return err
		}
		c.timeout.Reset(t.o.Times.Request)
		payload, err := c.r.payload(h)
		if err != nil {
			return err
		}
		c.timeout.Stop()
		switch running := s.find(h.call); {
		case h.kind == kindRequest && h.call != 0 && running == nil:
			if err := s.start(ctx, h.call, payload); err != nil {
				return err
			}
		case h.kind != kindCancel:
			return h.unexpected()
		case running != nil:
			running()
		}
	}
}

func (s *callServer) find(call uint32) context.CancelFunc {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cancels[call]
}

// start serves a request in a goroutine of its own.
func (s *callServer) start(ctx context.Context, call uint32, request []byte) error {
	// Authenticate every request, because the peer's certificate may have expired since the handshake.
	remote, err := s.t.mesh.Authenticate(s.greeting, s.socket)
	if err != nil {
		return err
	}
	s.room <- struct{}{}
	if err := s.socket.Received(len(request)); err != nil {
		return err
	}
	request = bytes.Clone(request)
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	s.cancels[call] = cancel
	s.mu.Unlock()
	if !s.t.mesh.Spawn(func() {
		s.answer(ctx, remote, call, request)
		cancel()
		s.mu.Lock()
		delete(s.cancels, call)
		s.mu.Unlock()
		s.socket.Consumed(len(request))
		<-s.room
	}) {
		return mesh.ErrShutdown
	}
	return nil
}

func (s *callServer) answer(ctx context.Context, r *mesh.Remote, call uint32, request []byte) {
	send := func(ctx context.Context, reply []byte, release func()) error {
		defer release()
		b := emptyBuffer(headBytes + min(len(reply), partBytes))
		defer buffers.Put(b)
		for ; len(reply) > partBytes; reply = reply[partBytes:] {
			if err := s.write(ctx, appendRecord(*b, kindPart, call, reply[:partBytes])); err != nil {
				return err
			}
		}
		return s.write(ctx, appendRecord(*b, kindReply, call, reply))
	}
	if err := s.t.mesh.ServeCall(ctx, r, request, send); err != nil {
		// Send the error to the caller. If that fails, nobody is waiting: the call was canceled, or the connection is
		// broken.
		_ = s.write(ctx, appendRefusal(nil, call, err))
	}
}

func (s *callServer) write(ctx context.Context, record []byte) error {
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	_, err := s.w.Write(record)
	if err != nil {
		s.socket.Abort()
	}
	return err
}
