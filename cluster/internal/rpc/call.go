package rpc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// maxCalls limits the calls in progress to one service of one peer. The peer also enforces Service.MaxRequests.
const maxCalls = 1 << 18

// call is a request of this process that waits for its reply.
type call struct {
	outgoing
	link    *link
	beganAt int
	reply   assembly
	failed  bool          // the reply is an encoded error
	err     error         // why there is no reply
	done    chan struct{} // closed when the call is removed from Endpoint.calls
}

// Call sends a request to a service of a process, which may be this process, and returns the reply. It gives up when
// ctx ends, or when the peer has been silent for [Options].Patience. It does not retain body.
//
// An error returned by the service keeps its text, its sentinels and the fields of its [raft.Error]. Any other error
// wraps [ErrNotServed] or [ErrNoAnswer]. A service may wrap those two only if it forwards the request and they describe
// the forwarded call.
//
// While the link to the peer is cut, the request goes through another process; see detour.go.
func (e *Endpoint) Call(
	ctx context.Context, to raft.Peer, service string, body []byte,
) (reply []byte, err error) {
	tried, _ := e.detourTo(to)
	if tried != nil {
		reply, err = e.callThrough(ctx, tried, to, service, body)
	} else {
		reply, err = e.callDirectly(ctx, to, service, body)
	}
	// Retry through another process only if the peer has certainly not executed the request.
	if errors.Is(err, ErrNotServed) {
		if d := e.awaitDetour(ctx, to); d != nil && d != tried {
			return e.callThrough(ctx, d, to, service, body)
		}
	}
	return reply, err
}

// callDirectly sends a request straight to the peer, without retries.
func (e *Endpoint) callDirectly(
	ctx context.Context, to raft.Peer, service string, body []byte,
) ([]byte, error) {
	switch {
	case ctx.Err() != nil:
		return nil, callError(to, ErrNotServed, ctx.Err())
	case len(body) > MaxBytes || len(service) > maxServiceBytes:
		return nil, callError(to, ErrNotServed, fmt.Errorf("%w: it has %d bytes, at most %d are allowed",
			raft.ErrTooLarge, len(body), MaxBytes))
	case to.ID == e.opts.ID:
		return e.callSelf(ctx, to, service, body)
	}
	deadline, _ := ctx.Deadline()
	c, err := e.begin(to, service, body, deadline)
	if err != nil {
		return nil, callError(to, ErrNotServed, err)
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		e.mu.Lock()
		e.giveUp(c, ctx.Err())
		e.mu.Unlock()
	}
	switch {
	case c.err != nil:
		return nil, c.err
	case c.failed:
		return nil, e.errors.decode(c.reply.body)
	}
	return c.reply.body, nil
}

func callError(to raft.Peer, outcome, cause error) error {
	return fmt.Errorf("process %s: %w: %w", to.ID, outcome, cause)
}

// Silent reports whether the direct link to a peer is failing; see [Endpoint.Trouble].
func (e *Endpoint) Silent(peer raft.Peer) bool { return e.Trouble(peer, nil) != nil }

var errOneWay = errors.New("the peer can't reach this process")

// Trouble returns an error if the direct link to peer is failing in either direction. It does not block. It pings a
// failing peer in the background, so that later calls notice a recovery.
//
// Pass a non-nil suspicion to mark the link as failed. It is ignored if the peer has just answered.
func (e *Endpoint) Trouble(peer raft.Peer, suspicion error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.links[raft.Peer{ID: peer.ID, Addr: peer.Addr}]
	if suspicion != nil && (l == nil || (l.failure == nil && (!l.proven || l.provenAt < e.now-1))) {
		l, _ = e.link(peer)
		if l != nil {
			l.proven, l.failure = false, suspicion
			l.ping()
		}
	}
	if l == nil {
		return nil
	}
	return l.trouble()
}

// trouble returns why the link does not work, or nil. It retries a failed link at most once in a tick.
func (l *link) trouble() error {
	if l.failure == nil && !l.oneWay {
		return nil
	}
	if l.usedAt < l.e.now {
		l.usedAt = l.e.now
		l.ping()
	}
	return callError(l.peer, ErrNotServed, cmp.Or(l.failure, errOneWay))
}

func (e *Endpoint) callSelf(
	ctx context.Context, self raft.Peer, name string, body []byte,
) ([]byte, error) {
	e.mu.Lock()
	s, err := e.admit(self.ID, []byte(name), len(body))
	if err != nil {
		e.mu.Unlock()
		return nil, callError(self, ErrNotServed, err)
	}
	e.wg.Add(1)
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		s.release(len(body))
		e.wg.Done()
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.ctx, cancel)()
	reply, err := e.callHandler(ctx, s, self.ID, bytes.Clone(body))
	if err != nil {
		return nil, e.errors.decode(e.errors.encode(err)) // return the same error as a remote call would
	}
	return reply, nil
}

func (e *Endpoint) begin(to raft.Peer, service string, body []byte, deadline time.Time) (*call, error) {
	c := &call{done: make(chan struct{})}
	e.mu.Lock()
	defer e.mu.Unlock()
	l, err := e.link(to)
	if err != nil {
		return nil, err
	}
	if len(l.flights) == 0 && e.now-l.provenAt > 2*patienceTicks {
		// Check that the peer is alive before sending. Links without requests are not pinged, so the last
		// acknowledgement is old.
		l.proven = false
	}
	q := l.queue(service, true)
	if q.calls >= maxCalls {
		return nil, fmt.Errorf("%w: %d requests are queued for the peer", raft.ErrBusy, q.calls)
	}
	q.calls++
	e.lastID++
	c.outgoing = outgoing{kind: kindRequest, id: e.lastID, body: body, queue: q, deadline: deadline}
	c.link, c.beganAt = l, e.now
	e.calls[c.id] = c
	l.push(&c.outgoing)
	return c, nil
}

func (e *Endpoint) end(c *call, err error) {
	delete(e.calls, c.id)
	c.queue.calls--
	c.drop()
	c.err = err
	close(c.done)
}

// failCall ends a call without a reply. A partly sent request gets ErrNotServed, because the peer executes only
// complete requests.
func (e *Endpoint) failCall(c *call, cause error) {
	outcome := ErrNoAnswer
	switch {
	case !c.allTaken || c.refused:
		outcome = ErrNotServed
	case (c.delivered() || c.cutShort) && !c.link.leaving():
		outcome = ErrInterrupted
	}
	e.end(c, callError(c.link.peer, outcome, cause))
}

// giveUp fails a call that is still in progress, and asks the peer to cancel it.
func (e *Endpoint) giveUp(c *call, cause error) {
	if e.calls[c.id] != c {
		return
	}
	if c.taken > 0 || c.allTaken {
		c.link.notify(kindCancel, c.id)
	}
	e.failCall(c, cause)
}

// callOf returns the call that a frame of a peer is about, or nil.
func (e *Endpoint) callOf(from raft.PeerID, f *frame) *call {
	if c := e.calls[f.id]; c != nil && c.link.peer.ID == from {
		return c
	}
	return nil
}

func (e *Endpoint) takeReply(from raft.PeerID, f *frame) {
	if c := e.callOf(from, f); c != nil && c.reply.add(f) {
		c.failed = f.kind == kindFailure
		e.end(c, nil)
	}
}

var errForgotten = errors.New("the peer has restarted, or can't reach this process")

// takeAck handles one frame of a peer's acknowledgement. It fails a call if the frame says that the peer has rejected
// the request, or does not know it.
func (e *Endpoint) takeAck(from raft.PeerID, f *frame) {
	switch c := e.callOf(from, f); {
	case c == nil:
	case f.kind == kindRefusal:
		c.refused = true
		e.giveUp(c, e.errors.decode(f.data))
	case f.kind == kindUnknown:
		e.failCall(c, errForgotten)
	}
}
