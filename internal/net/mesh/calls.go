package mesh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/net/arrival"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// MaxCalls limits the number of concurrent calls to one peer.
const MaxCalls = 4 * transport.MaxConcurrentRequests

// calls manages the connection for calls to one peer. Messages use other connections, so that they don't wait behind
// large replies. The connection is closed when it has been idle for a while.
type calls struct {
	peer *peer
	// These semaphores limit the concurrent calls to the peer: one is for snapshot requests, and one for all other
	// requests. Calls beyond a limit wait in order.
	snapshots, others chan struct{}
	// unproven is the remote address of the last connection, until the expected member has answered a call.
	unproven atomic.Pointer[net.TCPAddr]
	// received counts the bytes that have been read from the connections for calls.
	received atomic.Int64

	mu   sync.Mutex
	conn *callConn // nil while there is no connection
	idle *time.Timer
}

func newCalls(p *peer) *calls {
	return &calls{peer: p, snapshots: make(chan struct{}, MaxCalls/2),
		others: make(chan struct{}, MaxCalls/2)}
}

// route returns a route that avoids the address of the previous connection, if no call got through there. A carrier may
// dial again by itself, so a new dial can be the only sign of that failure.
func (c *calls) route() Route {
	noting := c.peer.routeNoting(&c.unproven, false)
	return Route{Addr: noting.Addr, received: &c.received, Dial: func(ctx context.Context) (net.Conn, error) {
		c.peer.avoid(c.unproven.Swap(nil))
		return noting.Dial(ctx)
	}}
}

// await blocks until the limit on concurrent calls admits another call. Snapshot requests have a separate limit.
// Otherwise calls that are waiting for a snapshot transfer, such as membership changes, could block that transfer.
func (c *calls) await(ctx context.Context, kind transport.RequestKind) (done func(), err error) {
	t, room := c.peer.t, c.others
	if kind == transport.SnapshotRequest {
		room = c.snapshots
	}
	select {
	case room <- struct{}{}:
		return func() { <-room }, nil
	case <-time.After(t.o.Times.Call / 2):
		return nil, fmt.Errorf("%w: %d calls to this peer are in progress", raft.ErrBusy, cap(room))
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", transport.ErrUnreachable, ctx.Err())
	case <-t.ctx.Done():
		return nil, raft.ErrStopped
	}
}

// errBackoff is the reason given when a failed connection is closed so that the next call can dial at once, without
// waiting for the reconnect backoff.
var errBackoff = errors.New("the last attempt to connect failed")

type callConn struct {
	Caller
	ctx        context.Context // canceled with the cause when the connection ends
	cancel     context.CancelCauseFunc
	inProgress int // the number of calls; guarded by calls.mu
	// unreachable is true if the last call failed with ErrUnreachable. It is needed because Caller.State may report a
	// broken connection only later.
	unreachable atomic.Bool
	renewAt     atomic.Int64 // the Unix nanoseconds after which calls need a new connection, or 0 if unknown
	// abandonedAt is when a caller first gave up since the last reply, or nil if none has.
	abandonedAt atomic.Pointer[time.Time]
	// answerer is nil until a process has answered a call.
	answerer atomic.Pointer[answerer]

	// turn is a lock that allows only one large request at a time on a new connection. It is no longer used after the
	// peer's first reply. See awaitTurn for the reason.
	turn     chan struct{}
	answered context.Context
	answer   context.CancelFunc
}

// smallRequestBytes is the largest request that is sent concurrently with others on a new connection. The peer accepts
// little data before authentication (unprovenBytes): enough for MaxCalls such requests and a large one.
const smallRequestBytes = 512

// awaitTurn allows only one large request at a time until the peer's first reply. Before that reply, the peer may not
// have authenticated the connection yet, and would close it if too much data were pending (see unprovenBytes).
func (cc *callConn) awaitTurn(ctx context.Context, bytes int) (done func(), err error) {
	if bytes > smallRequestBytes && cc.answered.Err() == nil {
		select {
		case cc.turn <- struct{}{}:
			return func() { <-cc.turn }, nil
		case <-cc.answered.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() {}, nil
}

// isExpiring reports whether a certificate is about to expire.
func (cc *callConn) isExpiring() bool {
	at := cc.renewAt.Load()
	return at != 0 && time.Now().UnixNano() > at
}

// mayBeHalfOpen reports whether a caller has given up at least the given time ago, and no call has been answered since.
// The connection has no pings, and callers that retry with short deadlines never reach Times.Call.
func (cc *callConn) mayBeHalfOpen(silence time.Duration) bool {
	at := cc.abandonedAt.Load()
	return at != nil && time.Since(*at) >= silence
}

// Call implements [transport.Transport]. Calls in progress fail if the peer stops answering pings on the separate
// stream that carries heartbeats and votes.
func (t *Transport) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	reply, err := t.call(ctx, addr, r)
	if err != nil {
		return nil, fmt.Errorf("%s: call %s: %w", t.o.name, addr, err)
	}
	return reply, nil
}

func (t *Transport) call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	wire, err := transport.EncodeRequest(r)
	if err != nil {
		return nil, err
	}
	cluster, ok := t.registry.Cluster()
	if !ok {
		return nil, ErrNoCluster
	}
	if r.Cluster != cluster {
		return nil, fmt.Errorf("%w: request for cluster %.64q, this process belongs to %q",
			raft.ErrWrongCluster, r.Cluster, cluster)
	}
	if !t.enter() {
		return nil, raft.ErrStopped
	}
	defer t.wg.Done()
	p := t.peer(addr)
	if p == nil {
		return nil, fmt.Errorf("%w: too many peers", raft.ErrBusy)
	}
	if err := p.wrongProcess(); err != nil && p.control.withholds.Load() {
		return nil, fmt.Errorf("%w: %w", transport.ErrUnreachable, err)
	}
	began := time.Now()
	done, err := p.calls.await(ctx, r.Kind)
	if err != nil {
		return nil, err
	}
	defer done()
	conn, err := p.calls.acquire(cluster, r.To)
	if err != nil {
		return nil, err
	}
	defer p.calls.release(conn)
	// Hide ctx's deadline from the underlying protocol, such as gRPC, which might send it to the peer. The peer's
	// timeout error could then arrive before ctx itself has expired.
	callCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	waited := time.Since(began)
	timeout := time.AfterFunc(t.o.Times.Call-waited, func() {
		cancel(errSilent)
		// Close the connection only if the peer had enough time to answer. A call that was queued here for long may
		// time out on a healthy connection.
		if waited < t.o.Times.Connect {
			// The connection may be half open. If another has replaced it, that one is not to blame.
			p.calls.detach(func() bool { return p.calls.conn == conn }).close(errSilent)
		}
	})
	defer timeout.Stop()
	defer context.AfterFunc(ctx, func() { cancel(ctx.Err()) })()
	defer context.AfterFunc(conn.ctx, func() { cancel(context.Cause(conn.ctx)) })()
	defer context.AfterFunc(t.ctx, func() { cancel(raft.ErrStopped) })()
	if report := arrival.Report(ctx); report != nil {
		t.Spawn(func() { p.calls.reportArrival(callCtx, report) })
	}
	reply, err := conn.invoke(callCtx, t, r, wire)
	conn.unreachable.Store(errors.Is(err, transport.ErrUnreachable))
	if err != nil && ctx.Err() != nil {
		conn.abandonedAt.CompareAndSwap(nil, new(time.Now()))
	} else {
		conn.abandonedAt.Store(nil)
	}
	if err == nil || errors.Is(err, transport.ErrServe) || errors.Is(err, raft.ErrBusy) {
		p.calls.unproven.Store(nil)
	}
	if errors.Is(err, ErrIdentity) {
		// The peer's certificate was rejected. Expire the connection, so that the next call reconnects and may see a
		// new certificate.
		conn.renewAt.Store(1)
	}
	if err != nil && conn.ctx.Err() != nil {
		// The connection has ended. Pass its cause to the call now, because the AfterFunc that does so may not have run
		// yet.
		cancel(context.Cause(conn.ctx))
	}
	if err != nil && callCtx.Err() != nil {
		if err = context.Cause(callCtx); err != raft.ErrStopped {
			err = fmt.Errorf("%w: %w", transport.ErrUnreachable, err)
		}
	}
	return reply, err
}

// invoke sends the request, and verifies that the reply comes from the same cluster. With TLS, the peer's certificate
// must also name r.To. Any member may answer a JoinRequest with an empty r.To.
func (cc *callConn) invoke(ctx context.Context, t *Transport, r *transport.Request,
	wire []byte) ([]byte, error) {
	done, err := cc.awaitTurn(ctx, len(wire))
	if err != nil {
		return nil, err
	}
	defer done()
	reply, g, err := cc.Call(ctx, wire, r.ReplyBuffer)
	if err = cc.noteAnswerer(g.Header, r.To, err); err != nil {
		return nil, err
	}
	cc.answer()
	if err := verifyHello(g.Header, r.Cluster); err != nil {
		return nil, err
	}
	identity, err := t.o.identify(g.TLS, r.Cluster)
	if err != nil {
		return nil, err
	}
	if anybody := r.Kind == transport.JoinRequest && r.To == ""; !anybody && !identity.allows(r.To) {
		return nil, fmt.Errorf("%w: it does not name %s", ErrIdentity, r.To)
	}
	if cc.renewAt.Load() == 0 {
		cc.renewAt.Store(time.Now().Add(renewalDelay(firstExpiry(g.Header, &identity))).UnixNano())
	}
	if r.Kind == transport.SnapshotRequest && t.o.compressesWith(g.Header) {
		return decodeReply(r.ReplyBuffer, reply, t.o.MaxMessageBytes)
	}
	return reply, nil
}

// acquire returns the connection for a call to a member, and creates one if necessary. The caller must release it.
func (c *calls) acquire(cluster string, to raft.PeerID) (*callConn, error) {
	var unused *callConn
	defer func() { unused.close(nil) }() // close outside the lock
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil && (c.conn.isExpiring() || c.conn.State() == Ended || c.conn.hasWrongProcess(c.peer, to) ||
		c.conn.mayBeHalfOpen(c.peer.t.o.Times.Silence)) {
		if c.conn.inProgress == 0 {
			unused = c.conn
		}
		// Stop using this connection for new calls. If it still has calls in progress, the last of them closes it.
		c.conn = nil
	}
	if c.conn == nil {
		t := c.peer.t
		cc, err := t.carrier.NewCaller(c.route(), t.newHello(cluster))
		if err != nil {
			return nil, err
		}
		c.conn = &callConn{Caller: cc, turn: make(chan struct{}, 1)}
		c.conn.answered, c.conn.answer = context.WithCancel(context.Background())
		c.conn.ctx, c.conn.cancel = context.WithCancelCause(context.Background())
	}
	c.conn.inProgress++
	if c.idle != nil {
		c.idle.Stop()
	}
	return c.conn, nil
}

func (c *calls) release(conn *callConn) {
	var unused *callConn
	defer func() { unused.close(nil) }()
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.inProgress--
	switch {
	case conn.inProgress > 0:
	// A newer connection has replaced conn, and this was conn's last call, so close it.
	case c.conn != conn:
		unused = conn
	default:
		c.idle = time.AfterFunc(c.peer.t.o.Times.Idle, func() {
			c.peer.t.Spawn(func() {
				c.detach(func() bool { return c.conn == conn && conn.inProgress == 0 }).close(nil)
			})
		})
	}
}

// detach removes and returns the current connection if condition returns true, and otherwise returns nil. Later calls
// get a new connection.
func (c *calls) detach(condition func() bool) *callConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.conn
	if conn == nil || !condition() {
		return nil
	}
	c.conn = nil
	if c.idle != nil {
		c.idle.Stop()
	}
	return conn
}

// close closes the connection. Calls in progress fail with the cause.
func (c *calls) close(cause error) { c.detach(func() bool { return true }).close(cause) }

func (cc *callConn) close(cause error) {
	if cc != nil {
		cc.cancel(cause)
		cc.Close()
	}
}

// retryNow closes a connection that is waiting to redial, so that the next call connects immediately.
func (c *calls) retryNow() {
	inBackoff := func() bool {
		return c.conn.State() == BackingOff ||
			(c.conn.inProgress == 0 && c.conn.unreachable.Load())
	}
	c.detach(inBackoff).close(errBackoff)
}

// isOpen reports whether there is a connection.
func (c *calls) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn != nil
}
