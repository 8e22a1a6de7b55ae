package grpctransport

import (
	"context"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/jraft-go/jraft/raft"
)

// peer has the connections to one address, and its counters.
type peer struct {
	t        *Transport
	addr     string
	control  *lane
	bulk     *lane
	calls    *calls
	resolver resolver
	suspects suspects
	keepers  atomic.Int32 // see Transport.KeepConnected
	counters counters
	warned   sync.Once // about a message that is too large
}

func newPeer(t *Transport, addr string) *peer {
	p := &peer{t: t, addr: addr}
	o := &t.o
	p.control = &lane{t: t, peer: p, name: laneControl,
		queue: newQueue(controlQueueBytes), retry: make(chan struct{}, 1)}
	p.bulk = &lane{t: t, peer: p, name: laneBulk,
		queue: newQueue(o.queueBytes), retry: make(chan struct{}, 1)}
	p.calls = newCalls(p)
	return p
}

// dial returns a new connection to the peer. The application's options come last, so they win.
func (p *peer) dial(more ...grpc.DialOption) (*grpc.ClientConn, error) {
	o := &p.t.o
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(p.t.clientCredentials),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if o.dialer == nil {
				return p.dialTCP(ctx)
			}
			conn, err := o.dialer(ctx, p.addr)
			if err == nil {
				_ = conn.SetDeadline(time.Time{}) // a connection that supports no deadlines has none
			}
			return conn, err
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: o.times.backoffMin, Multiplier: 2,
				MaxDelay: o.times.backoffMax},
			MinConnectTimeout: o.times.connect,
		}),
		grpc.WithDisableRetry(), // retries keep copies of what was sent
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
	}
	// The address may contain anything that the dialer understands. It must not be parsed as a URL.
	target := "passthrough:///" + url.PathEscape(p.addr)
	return grpc.NewClient(target, append(append(opts, more...), o.dialOptions...)...)
}

func (p *peer) send(msgs []raft.Message) {
	p.control.send(msgs, false)
	p.bulk.send(msgs, true)
}

// onSilence ends a session that gets no answers. Silence of the control stream also ends the bulk
// stream and the calls, which may be waiting for something large, and would notice much later.
func (p *peer) onSilence(l *lane) {
	l.end(errSilent)
	if l == p.control {
		p.bulk.end(errSilent)
		p.calls.close(errSilent)
	}
}

// retryNow ends the pauses between attempts to connect, because the peer may have been restarted.
func (p *peer) retryNow() {
	p.control.retryNow()
	p.bulk.retryNow()
	p.calls.retryNow()
}

func (p *peer) dropTooLarge(m *raft.Message, bytes int) {
	p.counters.dropped.Add(1)
	p.counters.tooLarge.Add(1)
	p.warned.Do(func() {
		p.t.o.logger.Error("grpctransport: dropped a message larger than WithMaxMessageBytes; raise "+
			"it on all members", "addr", p.addr, "group", m.Group, "to", m.To, "bytes", bytes,
			"limit", p.t.o.maxMessageBytes)
	})
}

// isIdle reports whether nothing but counters is lost when the peer is forgotten.
func (p *peer) isIdle() bool {
	return !p.control.isRunning() && !p.bulk.isRunning() && !p.calls.isOpen()
}

// peer returns the peer for an address, and creates it if needed. It returns nil if there are too
// many that are not idle.
func (t *Transport) peer(addr string) *peer {
	if p, ok := t.peers.Load(addr); ok {
		return p.(*peer)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p, ok := t.peers.Load(addr); ok {
		return p.(*peer)
	}
	if t.peerCount >= maxPeers {
		t.peers.Range(func(addr, p any) bool {
			if p.(*peer).isIdle() {
				t.peers.Delete(addr)
				t.peerCount--
			}
			return true
		})
	}
	if t.peerCount >= maxPeers {
		return nil
	}
	p := newPeer(t, addr)
	t.peers.Store(addr, p)
	t.peerCount++
	return p
}
