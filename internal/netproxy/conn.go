package netproxy

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// Each direction of a connection has at most maxSegments segments in flight, each of up to segmentBytes.
const (
	segmentBytes = 64 << 10
	maxSegments  = 1024
)

// Conn is a connection through the network.
type Conn struct {
	n      *Network
	path   path            // the direction from the host that dialed
	ctx    context.Context // canceled when the connection ends
	cancel context.CancelFunc
	held   map[string]bool // the hosts whose data Conn.Hold blocks; guarded by n.mu
	bytes  atomic.Int64
}

// segment is data in flight. A segment with nil data marks the end of the connection.
type segment struct {
	data    []byte
	arrival time.Time
}

// Reset ends the connection at both ends at once. What is in flight is lost.
func (c *Conn) Reset() { c.cancel() }

// Hold is like [Network.Hold], but blocks only the data that host from sends over this connection, as when a NAT has
// forgotten the connection.
func (c *Conn) Hold(from string) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.held[from] = true
}

// Bytes returns how much has arrived, in both directions together.
func (c *Conn) Bytes() int64 { return c.bytes.Load() }

func (n *Network) proxy(p path, client net.Conn, dial func() (net.Conn, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		_ = client.Close()
		return
	}
	c := &Conn{n: n, path: p, held: make(map[string]bool)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	n.conns = append(n.conns, c)
	n.wg.Go(func() {
		c.run(client, dial)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.conns = slices.DeleteFunc(n.conns, func(other *Conn) bool { return other == c })
	})
}

func (c *Conn) run(client net.Conn, dial func() (net.Conn, error)) {
	defer c.cancel()
	defer client.Close()
	out, back := c.path, path{c.path.to, c.path.from}
	if !c.travel(out) { // SYN
		return
	}
	server, err := dial()
	c.travel(back) // SYN-ACK or RST
	if err != nil {
		return
	}
	defer server.Close()
	c.carry(out, client, server)
	c.travel(out) // ACK; the server can't send before it arrives
	c.carry(back, server, client)
	<-c.ctx.Done()
}

// carry starts to move the bytes of one direction.
func (c *Conn) carry(p path, src, dst net.Conn) {
	flight := make(chan segment, maxSegments)
	c.n.wg.Go(func() { c.send(p, src, flight) })
	c.n.wg.Go(func() {
		defer c.cancel()
		for s := range flight {
			if c.await(p, s.arrival) && s.data != nil {
				n, _ := dst.Write(s.data) // if dst is closed, the opposite direction delivers the close to src
				c.bytes.Add(int64(n))
			}
		}
	})
}

// send reads src to its end, as fast as the uplink allows.
func (c *Conn) send(p path, src net.Conn, flight chan<- segment) {
	defer close(flight)
	buf := make([]byte, segmentBytes)
	for {
		n, err := src.Read(buf)
		for data := bytes.Clone(buf[:n]); len(data) > 0; {
			fit, left := c.n.reserve(p.from, len(data))
			if !c.sleepUntil(left) {
				return
			}
			flight <- segment{data[:fit], left.Add(c.n.delay(p))}
			data = data[fit:]
		}
		if err != nil {
			flight <- segment{nil, time.Now().Add(c.n.delay(p))}
			return
		}
	}
}

// travel waits for as long as a packet that is sent now takes to arrive over p.
func (c *Conn) travel(p path) bool { return c.await(p, time.Now().Add(c.n.delay(p))) }

// await waits until arrival, and then for as long as p is blocked by Hold. It returns false if the connection has
// ended.
func (c *Conn) await(p path, arrival time.Time) bool {
	for c.sleepUntil(arrival) {
		c.n.mu.Lock()
		held := c.held[p.from] ||
			slices.ContainsFunc(p.patterns(), func(p path) bool { return c.n.held[p] })
		healed := c.n.healed
		c.n.mu.Unlock()
		if !held {
			return true
		}
		select {
		case <-healed:
		case <-c.ctx.Done():
		}
	}
	return false
}

func (c *Conn) sleepUntil(t time.Time) bool {
	if d := time.Until(t); d > 0 {
		select {
		case <-time.After(d):
		case <-c.ctx.Done():
		}
	}
	return c.ctx.Err() == nil
}
