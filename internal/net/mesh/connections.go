package mesh

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// These constants limit incoming connections. A connection is called unproven until a member has authenticated over
// it.
const (
	// defaultDescriptors is the assumed descriptor limit where the system does not report one.
	defaultDescriptors = 4096
	// maxDefaultConnections caps the default connection limit. It allows at least three connections per peer, for up to
	// maxPeers peers.
	maxDefaultConnections = 4096
	// maxUnproven limits the number of unauthenticated connections. Health checks and new peers never need that many at
	// once. The limit bounds the resources that unknown clients can use: each connection costs a few goroutines and
	// buffers, and up to unprovenBytes of data.
	maxUnproven = 256

	// unprovenBytes limits how many bytes of partly received messages an unauthenticated connection may buffer. It is
	// enough for the largest request, whose body may arrive before the sender has been authenticated.
	unprovenBytes = 128 << 10
	// pendingStep sets how often the total memory of partly received messages is checked: each time that one connection
	// has buffered this many more bytes.
	pendingStep = 256 << 10
	// pendingShare limits the memory for partly received messages on all connections together, as a multiple of the
	// limit for one connection.
	pendingShare = 4
)

// defaultMaxConnections returns the default limit on incoming connections. It leaves most file descriptors to the log
// and the application.
func defaultMaxConnections() int { return min(max(descriptorLimit()/4, 16), maxDefaultConnections) }

// connTable tracks the open incoming connections. When there are too many, it closes unauthenticated connections
// first, and then a connection from the address that has the most. This keeps other clients from locking a member
// out.
type connTable struct {
	max int
	// maxPending limits the bytes of partly received messages on all connections together.
	maxPending int64
	maxTime    time.Duration // the timeout for one write
	// closed counts the connections that were closed because there were too many, or they used too much memory.
	closed atomic.Uint64
	warn   func(c net.Conn, reason string)

	mu sync.Mutex
	// open maps remote addresses to their connections. distinctAddr makes the keys unique.
	open     map[net.Addr]*Conn
	unproven []*Conn // the unauthenticated connections, oldest first
	origins  map[netip.Prefix]*origin
}

// origin counts the open connections from one IPv4 address, or one IPv6 network of 64 bits.
type origin struct {
	network         netip.Prefix
	total, unproven int
}

func newConnTable(o *Options, warn func(net.Conn, string)) *connTable {
	t := &connTable{max: o.MaxConnections, maxPending: pendingShare * int64(o.maxPendingBytes()),
		maxTime: o.Times.Write, warn: warn, open: make(map[net.Addr]*Conn),
		origins: make(map[netip.Prefix]*origin)}
	if t.max == 0 {
		t.max = defaultMaxConnections()
	}
	return t
}

// maxPendingBytes returns how many bytes of incomplete messages an authenticated connection may buffer. It allows a
// full flow control window and a maximum-size message on each of two streams.
func (o *Options) maxPendingBytes() int {
	return 2 * (WindowBytes + MaxFrameBytes(o.MaxMessageBytes))
}

// Conn is an incoming connection.
type Conn struct {
	net.Conn
	// remote is the remote address, made unique so that it can be the connection's key in connTable.open.
	remote     net.Addr
	table      *connTable
	from       *origin
	writeTimer *time.Timer // closes the connection when a write takes too long
	// closed is true once Close has removed the connection from its table. table.mu guards it.
	closed bool

	// pending counts the received bytes that are not part of a complete message yet. maxPending is their limit.
	pending, maxPending atomic.Int64
}

// Limit wraps l in a listener that enforces the limits on incoming connections. Each connection that it accepts is a
// [*Conn].
func (t *Transport) Limit(l net.Listener) net.Listener { return boundedListener{l, t.connections} }

// boundedListener adds each accepted connection to table.
type boundedListener struct {
	net.Listener
	table *connTable
}

// Accept implements [net.Listener].
func (l boundedListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c, victim := l.table.add(raw)
		if victim != nil {
			l.table.closed.Add(1)
			l.table.warn(victim, "too many connections; check who connects, or raise WithMaxConnections")
			_ = victim.Close()
		}
		if victim != c {
			return c, nil
		}
	}
}

// add wraps and registers a new incoming connection. If there are now too many, it also returns a connection for the
// caller to close, which may be the new one.
func (t *connTable) add(raw net.Conn) (c, victim *Conn) {
	c = &Conn{Conn: raw, remote: distinctAddr(raw.RemoteAddr()), table: t}
	c.writeTimer = time.AfterFunc(time.Hour, func() { _ = raw.Close() })
	c.writeTimer.Stop()
	c.maxPending.Store(unprovenBytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	network := networkOf(c.remote)
	if t.origins[network] == nil {
		t.origins[network] = &origin{network: network}
	}
	c.from = t.origins[network]
	c.from.total++
	c.from.unproven++
	t.open[c.remote] = c
	t.unproven = append(t.unproven, c)
	switch {
	case len(t.unproven) > min(maxUnproven, t.max):
		return c, t.pickUnproven()
	case len(t.open) <= t.max:
		return c, nil
	case len(t.unproven) > 1:
		return c, t.pickUnproven()
	}
	return c, t.pickMember(c)
}

// pickUnproven returns the oldest unauthenticated connection from the origin that has the most such connections.
func (t *connTable) pickUnproven() *Conn {
	victim := t.unproven[0]
	for _, c := range t.unproven {
		if c.from.unproven > victim.from.unproven {
			victim = c
		}
	}
	return victim
}

// pickMember chooses a connection to close when the new connection c is the only unauthenticated one. It picks one from
// the address with the most connections, and prefers c in a tie.
func (t *connTable) pickMember(c *Conn) *Conn {
	victim := c
	for _, other := range t.open {
		if other.from.total > victim.from.total {
			victim = other
		}
	}
	return victim
}

func networkOf(a net.Addr) netip.Prefix {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip, bits := tcp.AddrPort().Addr().Unmap(), 64
	if ip.Is4() {
		bits = 32
	}
	// Ignore the error: all invalid addresses are grouped under the zero prefix.
	network, _ := ip.WithZone("").Prefix(bits)
	return network
}

// RemoteAddr implements [net.Conn].
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// Close implements [net.Conn].
func (c *Conn) Close() error {
	c.writeTimer.Stop()
	t := c.table
	t.mu.Lock()
	if !c.closed {
		c.closed = true
		delete(t.open, c.RemoteAddr())
		t.forgetUnproven(c)
		c.from.total--
		if c.from.total == 0 {
			delete(t.origins, c.from.network)
		}
	}
	t.mu.Unlock()
	return c.Conn.Close()
}

func (t *connTable) forgetUnproven(c *Conn) {
	if i := slices.Index(t.unproven, c); i >= 0 {
		t.unproven = slices.Delete(t.unproven, i, i+1)
		c.from.unproven--
	}
}

// Write implements [net.Conn]. It closes the connection and fails if the peer does not read for a
// while.
func (c *Conn) Write(b []byte) (int, error) {
	c.writeTimer.Reset(c.table.maxTime)
	defer c.writeTimer.Stop()
	return c.Conn.Write(b)
}

// ConnFrom returns the open incoming connection whose RemoteAddr returned a, or nil.
func (t *Transport) ConnFrom(a net.Addr) *Conn { return t.connections.lookup(a) }

func (t *connTable) lookup(a net.Addr) *Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open[a]
}

// setMember records that a member has authenticated over the connection. The connection may now buffer up to maxPending
// bytes of partly received messages.
func (c *Conn) setMember(maxPending int) {
	if c == nil || c.maxPending.Swap(int64(maxPending)) != unprovenBytes {
		return
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.table.forgetUnproven(c)
}

// Received counts n more bytes of partly received messages on the connection. If that exceeds the connection's limit,
// it returns an error, and the caller must close the connection.
func (c *Conn) Received(n int) error {
	pending, most := c.pending.Add(int64(n)), c.maxPending.Load()
	if pending > most {
		return fmt.Errorf("it sent %d bytes without a complete message, at most %d are allowed",
			pending, most)
	}
	if pending/pendingStep != (pending-int64(n))/pendingStep {
		c.table.closeLargest()
	}
	return nil
}

// closeLargest enforces the total memory limit for partly received messages, by closing the connection that buffers the
// most. It recomputes the total each time, which is simpler than maintaining it.
func (t *connTable) closeLargest() {
	t.mu.Lock()
	defer t.mu.Unlock()
	var sum, most int64
	var victim *Conn
	for _, c := range t.open {
		pending := c.pending.Load()
		sum += pending
		if pending > most {
			most, victim = pending, c
		}
	}
	if sum > t.maxPending {
		t.closed.Add(1)
		t.warn(victim, "messages that are not complete take too much memory")
		// Stop counting the connection's buffered bytes now, because closing it will free them shortly.
		victim.pending.Store(0)
		victim.Abort()
	}
}

// Consumed records that a message of n bytes is complete, so that it no longer counts against the connection's limit on
// partly received data. It subtracts a little extra for the protocol's framing.
func (c *Conn) Consumed(n int) {
	if c != nil && c.pending.Add(-int64(n+n/512+32)) < 0 {
		c.pending.Store(0)
	}
}

// Abort closes the connection of a peer that does not complete a message, or does not read.
func (c *Conn) Abort() {
	if c != nil {
		// Close only the socket. The reading goroutine then gets an error, and calls c.Close to clean up.
		_ = c.Conn.Close()
	}
}
