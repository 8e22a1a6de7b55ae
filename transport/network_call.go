package transport

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Call implements [Transport]. The peer's handler runs in the caller's goroutine.
func (e *endpoint) Call(ctx context.Context, addr string, r *Request) ([]byte, error) {
	wire, err := EncodeRequest(r)
	if err != nil {
		return nil, err
	}
	if !e.enter() {
		return nil, fmt.Errorf("transport: call %s: %w", addr, raft.ErrStopped)
	}
	defer e.wg.Done()
	ctx, cancel := context.WithTimeout(ctx, MaxCallTime)
	defer cancel()
	defer context.AfterFunc(e.ctx, cancel)()
	reply, err := e.call(ctx, addr, wire, r.ReplyBuffer)
	switch {
	case err == nil:
		return reply, nil
	case e.ctx.Err() != nil:
		err = raft.ErrStopped
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: %w", ErrUnreachable, ctx.Err())
	}
	return nil, fmt.Errorf("transport: call %s: %w", addr, err)
}

// enter registers a call that Close must wait for. The caller ends it with e.wg.Done. enter returns false once the
// endpoint is closed.
func (e *endpoint) enter() bool {
	e.linksMu.Lock()
	defer e.linksMu.Unlock()
	if !e.closed {
		e.wg.Add(1)
	}
	return !e.closed
}

func (e *endpoint) call(ctx context.Context, addr string, wire, buffer []byte) ([]byte, error) {
	peer, err := e.net.travel(ctx, route{e.addr, addr})
	if err != nil {
		return nil, err
	}
	request, err := DecodeRequest(wire)
	if err != nil {
		return nil, err
	}
	var reply []byte
	err = peer.Serve(ctx, &request, func(b []byte, release func()) error {
		defer release()
		if len(b) > linkBytes {
			return fmt.Errorf("%w: reply of %d bytes", raft.ErrTooLarge, len(b))
		}
		reply = append(buffer[:0], b...)
		return nil
	})
	// An error travels back like a reply, and may be lost like one.
	if _, lost := e.net.travel(ctx, route{addr, e.addr}); lost != nil {
		return nil, fmt.Errorf("%w: %w", lost, io.ErrUnexpectedEOF)
	}
	if err != nil {
		return nil, err
	}
	return reply, nil
}

// travel waits as long as a request or reply takes on a route, and returns the endpoint at the route's end. If
// Link.Drop drops the request, travel blocks until ctx ends. A cut link or a partition makes it fail at once.
func (n *Network) travel(ctx context.Context, r route) (*endpoint, error) {
	if _, open := n.open(r); !open {
		return nil, ErrUnreachable
	}
	copies := n.draw(stream{r, true})
	if len(copies) == 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if copies[0].delay > 0 {
		timer := time.NewTimer(copies[0].delay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	to, open := n.open(r)
	if !open {
		return nil, ErrUnreachable
	}
	return to, ctx.Err()
}
