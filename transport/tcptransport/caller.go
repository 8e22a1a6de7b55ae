package tcptransport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// caller implements [mesh.Caller] over a single connection. It never reconnects.
type caller struct {
	maxReplyBytes int
	ctx           context.Context // canceled with the cause when the connection ends
	cancel        context.CancelCauseFunc
	wg            sync.WaitGroup
	// requests passes encoded requests to the sending goroutine. It is unbuffered, so that a request can't stay queued
	// and be sent after its caller has given up.
	requests chan []byte
	canceled chan uint32
	greeting mesh.Greeting // set before the first request is sent

	mu    sync.Mutex
	last  uint32
	calls map[uint32]*call
}

// call is a call in progress. The field reply is written only while the call is in caller.calls.
type call struct {
	reply []byte
	// done receives the call's result. It has capacity 1, so that delivering the result never blocks.
	done chan error
}

func (c carrier) NewCaller(to mesh.Route, hello mesh.Header) (mesh.Caller, error) {
	r := newCaller(c.o.MaxReplyBytes())
	r.wg.Go(func() {
		d, err := c.dial(r.ctx, to, hello)
		if err != nil {
			r.cancel(err)
			return
		}
		defer d.Close()
		r.greeting = d.greeting
		r.wg.Go(func() { r.cancel(r.send(d.w)) })
		r.cancel(r.receive(newReader(d.r, dataBufferBytes)))
	})
	return r, nil
}

func newCaller(maxReplyBytes int) *caller {
	c := &caller{maxReplyBytes: maxReplyBytes, requests: make(chan []byte),
		canceled: make(chan uint32, 2*mesh.MaxCalls), calls: make(map[uint32]*call)}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c
}

func (c *caller) Call(ctx context.Context, request, buffer []byte) ([]byte, mesh.Greeting, error) {
	id, call := c.begin(buffer)
	defer c.end(id)
	requests, record := c.requests, appendRecord(nil, kindRequest, id, request)
	for {
		select {
		case requests <- record:
			requests = nil
		case err := <-call.done:
			return call.reply, c.greeting, err
		case <-ctx.Done():
			return nil, mesh.Greeting{}, ctx.Err()
		case <-c.ctx.Done():
			if len(call.done) == 0 { // if the reply arrived before the connection ended, the next iteration returns it
				return nil, mesh.Greeting{}, c.failure(requests == nil)
			}
		}
	}
}

// failure returns the error for calls over a connection that has ended.
func (c *caller) failure(sent bool) error {
	err := context.Cause(c.ctx)
	if _, ok := errors.AsType[refusal](err); ok {
		return err
	}
	if sent {
		err = fmt.Errorf("%w: %w", io.ErrUnexpectedEOF, err)
	}
	return fmt.Errorf("%w: %w", transport.ErrUnreachable, err)
}

func (c *caller) begin(buffer []byte) (uint32, *call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = max(c.last+1, 1) // skip 0, which marks records that belong to no call
	c.calls[c.last] = &call{reply: buffer[:0], done: make(chan error, 1)}
	return c.last, c.calls[c.last]
}

// end removes a call and, if it is unanswered, asks the peer to cancel it.
func (c *caller) end(id uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[id] == nil {
		return
	}
	delete(c.calls, id)
	select {
	case c.canceled <- id:
	default: // the connection is stuck; the peer's own timeout will end the call
	}
}

func (c *caller) send(w io.Writer) (err error) {
	for err == nil {
		select {
		case record := <-c.requests:
			_, err = w.Write(record)
		case id := <-c.canceled:
			_, err = w.Write(appendRecord(nil, kindCancel, id, nil))
		case <-c.ctx.Done():
			err = c.ctx.Err()
		}
	}
	return err
}

func (c *caller) receive(r reader) error {
	for {
		h, payload, err := r.record()
		switch {
		case err != nil:
			return err
		case h.kind == kindRefusal && h.call == 0:
			return decodeRefusal(payload)
		case h.kind != kindRefusal && h.kind != kindPart && h.kind != kindReply:
			return h.unexpected()
		}
		c.deliver(h, payload)
	}
}

// deliver passes a record to its call, unless the call was abandoned.
func (c *caller) deliver(h head, payload []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var err error
	call := c.calls[h.call]
	switch {
	case call == nil:
		return
	case h.kind == kindRefusal:
		err = decodeRefusal(payload)
	case len(call.reply)+len(payload) > c.maxReplyBytes:
		err = fmt.Errorf("%w: reply larger than maximum of %d bytes; use the same "+
			"WithMaxMessageBytes on all members", raft.ErrTooLarge, c.maxReplyBytes)
	default:
		call.reply = append(call.reply, payload...)
		if h.kind == kindPart {
			return
		}
	}
	delete(c.calls, h.call)
	call.done <- err
}

func (c *caller) State() mesh.CallerState {
	if c.ctx.Err() != nil {
		return mesh.Ended
	}
	return mesh.Usable
}

func (c *caller) Close() {
	c.cancel(net.ErrClosed)
	c.wg.Wait()
}
