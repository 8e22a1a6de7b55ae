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

// Limits of incoming connections. A connection is unproven until a member has authenticated over
// it.
const (
	// defaultDescriptors is the assumed descriptor limit where the system does not report one.
	defaultDescriptors = 4096
	// maxDefaultConnections is more than three for each of maxPeers.
	maxDefaultConnections = 4096
	// maxUnproven is more than the health checks and new peers of one moment. It bounds what unknown
	// clients can use: each connection costs a few goroutines and buffers, and unprovenBytes.
	maxUnproven = 256

	// unprovenBytes is how much an unproven connection may have pending. It has room for the largest
	// request, which may arrive before the headers have been checked.
	unprovenBytes = 128 << 10
	// pendingStep is how much a connection's pending bytes grow between two checks of the sum.
	pendingStep = 256 << 10
	// pendingShare is how many connections may have their maximum pending at the same time.
	pendingShare = 4
)

// defaultMaxConnections leaves most descriptors to the log and the application.
func defaultMaxConnections() int { return min(max(descriptorLimit()/4, 16), maxDefaultConnections) }

// connTable holds the open incoming connections, and closes some when there are too many: first
// unproven ones, then one from the address that has the most. So a member always gets in.
type connTable struct {
	max        int
	maxPending int64         // bytes, of all connections together
	maxTime    time.Duration // for one write
	closed     atomic.Uint64 // connections closed to make room
	warn       func(c net.Conn, reason string)

	mu       sync.Mutex
	open     map[net.Addr]*Conn // by the remote address, of which each has its own
	unproven []*Conn            // the oldest first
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

// maxPendingBytes is how much a member's connection may have pending: what flow control allows on
// two streams, with a large message on each.
func (o *Options) maxPendingBytes() int {
	return 2 * (WindowBytes + MaxFrameBytes(o.MaxMessageBytes))
}

// Conn is an incoming connection.
type Conn struct {
	net.Conn
	remote     net.Addr // the key in the table
	table      *connTable
	from       *origin
	writeTimer *time.Timer // closes the connection when a write takes too long
	closed     bool        // guarded by the table's lock

	// Bytes that were received and are not part of a complete message yet.
	pending, maxPending atomic.Int64
}

// Limit returns a listener that keeps to the limits of incoming connections. Each is a [*Conn].
func (t *Transport) Limit(l net.Listener) net.Listener { return boundedListener{l, t.connections} }

// boundedListener registers what it accepts.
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

// add registers a connection and returns the one that must be closed to make room, or nil.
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

// pickUnproven returns the oldest unproven connection of the origin that has the most of them.
func (t *connTable) pickUnproven() *Conn {
	victim := t.unproven[0]
	for _, c := range t.unproven {
		if c.from.unproven > victim.from.unproven {
			victim = c
		}
	}
	return victim
}

// pickMember returns a connection of the origin that has the most: the new one c, if it has that
// origin.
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
	network, _ := ip.WithZone("").Prefix(bits) // the zero prefix for an invalid address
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
		if c.from.total--; c.from.total == 0 {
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

// setMember notes that a member has authenticated over the connection, which may then have
// maxPending bytes pending.
func (c *Conn) setMember(maxPending int) {
	if c == nil || c.maxPending.Swap(int64(maxPending)) != unprovenBytes {
		return
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.table.forgetUnproven(c)
}

// Received counts bytes that were read. After an error the connection must be closed.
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

// closeLargest closes the connection with the most pending bytes if all connections together have
// too many. It adds them up anew each time, which is simpler than to keep a sum.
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
		victim.pending.Store(0) // the carrier is about to drop them
		victim.Abort()
	}
}

// Consumed subtracts a complete message of n bytes, and what a carrier may add to it.
func (c *Conn) Consumed(n int) {
	if c != nil && c.pending.Add(-int64(n+n/512+32)) < 0 {
		c.pending.Store(0)
	}
}

// Abort closes the connection of a peer that does not complete a message, or does not read.
func (c *Conn) Abort() {
	if c != nil {
		_ = c.Conn.Close() // the carrier notices, and closes c
	}
}
