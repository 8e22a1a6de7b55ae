package mesh

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// peer contains the connections and the counters for one address.
type peer struct {
	t        *Transport
	addr     string
	control  *lane
	bulk     *lane
	calls    *calls
	resolver resolver
	source   source
	avoided  avoided
	suspects suspects
	expected expected
	keepers  atomic.Int32 // the number of groups that keep this peer connected; see Transport.KeepConnected
	counters counters
	// warned ensures that only the first oversized message to this peer is logged.
	warned sync.Once
}

func newPeer(t *Transport, addr string) *peer {
	p := &peer{t: t, addr: addr}
	o := t.o
	p.control = &lane{t: t, peer: p, name: laneControl,
		queue: newQueue(controlQueueBytes), retry: make(chan struct{}, 1)}
	p.bulk = &lane{t: t, peer: p, name: laneBulk,
		queue: newQueue(o.queueBytes), retry: make(chan struct{}, 1)}
	p.calls = newCalls(p)
	return p
}

// routeNoting returns a route that stores the remote address of its connection in socket, if that is a TCP connection.
// Any other connection comes from the application's dialer, and may lack a working method RemoteAddr.
func (p *peer) routeNoting(socket *atomic.Pointer[net.TCPAddr], forStream bool) Route {
	return Route{Addr: p.addr, Dial: func(ctx context.Context) (net.Conn, error) {
		conn, err := p.dial(ctx, forStream)
		if tcp, ok := conn.(*net.TCPConn); ok && err == nil {
			addr, _ := tcp.RemoteAddr().(*net.TCPAddr)
			socket.Store(addr)
		}
		return conn, err
	}}
}

func (p *peer) dial(ctx context.Context, forStream bool) (net.Conn, error) {
	if p.t.o.dialer == nil {
		return p.dialTCP(ctx, forStream)
	}
	conn, err := p.t.o.dialer(ctx, p.addr)
	if err == nil {
		// Clear any deadline that the application's dialer has set. An error only means that deadlines are not
		// supported.
		_ = conn.SetDeadline(time.Time{})
	}
	return conn, err
}

func (p *peer) send(msgs []raft.Message) {
	p.expected.noteReceivers(msgs)
	p.control.send(msgs, false)
	p.bulk.send(msgs, true)
}

// onSilence closes l's connection after the peer has stopped answering pings. If l carries control messages, the peer's
// other connections are closed too, because their longer timeouts would detect the failure much later.
func (p *peer) onSilence(l *lane) {
	l.end(errSilent)
	if l == p.control {
		p.bulk.end(errSilent)
		p.calls.close(errSilent)
	}
}

// retryNow ends the backoff of all connections to the peer, which may have been restarted.
func (p *peer) retryNow() {
	p.control.retryNow()
	p.bulk.retryNow()
	p.calls.retryNow()
}

func (p *peer) dropTooLarge(m *raft.Message, bytes int) {
	p.counters.dropped.Add(1)
	p.counters.tooLarge.Add(1)
	p.warned.Do(func() {
		p.t.o.Logger.Error(p.t.o.name+": dropped a message larger than WithMaxMessageBytes; raise "+
			"it on all members", "addr", p.addr, "group", m.Group, "to", m.To, "bytes", bytes,
			"limit", p.t.o.MaxMessageBytes)
	})
}

// isIdle reports whether there is no sending goroutine and no connection to the peer. Evicting an idle peer loses only
// its statistics.
func (p *peer) isIdle() bool {
	return !p.control.isRunning() && !p.bulk.isRunning() && !p.calls.isOpen()
}

// peer returns the peer for an address, and creates it if needed. It returns nil if there are already maxPeers peers
// and none of them is idle.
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
