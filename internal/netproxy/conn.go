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

// Conn is a TCP connection that a [Network] proxies.
type Conn struct {
	n *Network
	// path is the direction from the client's host to the server's host.
	path   path
	ctx    context.Context // canceled when the connection ends
	cancel context.CancelFunc
	// held is the set of hosts whose outgoing data is blocked on this connection. n.mu guards it.
	held  map[string]bool
	bytes atomic.Int64
}

// segment is data in flight. A segment with nil data marks the end of the connection.
type segment struct {
	data    []byte
	arrival time.Time
}

// Reset ends the connection at both ends at once. What is in flight is lost.
func (c *Conn) Reset() { c.cancel() }

// Hold blocks the data that the given host sends over this one connection, as when a NAT has forgotten the connection.
// See [Network.Hold].
func (c *Conn) Hold(from string) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.held[from] = true
}

// Bytes returns how many bytes the connection has delivered, in both directions together.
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
	// Simulate the delay of the client's SYN in the TCP handshake.
	if !c.travel(out) {
		return
	}
	server, err := dial()
	// Simulate the delay of the server's answer in the TCP handshake: a SYN-ACK, or an RST if the dial failed.
	c.travel(back)
	if err != nil {
		return
	}
	defer server.Close()
	c.carry(out, client, server)
	// Simulate the delay of the TCP handshake's final ACK. The server can't send before that arrives.
	c.travel(out)
	c.carry(back, server, client)
	<-c.ctx.Done()
}

// carry starts the goroutines that copy data from src to dst, with the simulated delay and bandwidth of p.
func (c *Conn) carry(p path, src, dst net.Conn) {
	flight := make(chan segment, maxSegments)
	c.n.wg.Go(func() { c.send(p, src, flight) })
	c.n.wg.Go(func() {
		defer c.cancel()
		for s := range flight {
			if c.await(p, s.arrival) && s.data != nil {
				// Ignore the error. If dst is closed, the goroutines for the opposite direction notice that, and close
				// src.
				n, _ := dst.Write(s.data)
				c.bytes.Add(int64(n))
			}
		}
	})
}

// send reads src until it ends, at the sending host's simulated bandwidth. It puts the data on the channel, stamped
// with its arrival time.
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

// travel sleeps for the one-way latency of p, and while p is blocked. It returns false if the connection has ended.
func (c *Conn) travel(p path) bool { return c.await(p, time.Now().Add(c.n.delay(p))) }

// await sleeps until the given arrival time, and then for as long as the direction p is blocked (see [Network.Hold]).
// It returns false if the connection has ended.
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
