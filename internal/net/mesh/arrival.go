package mesh

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

const (
	// arrivalInterval is the time between two checks of whether a reply is arriving. Quicker calls report nothing.
	arrivalInterval = 100 * time.Millisecond
	// minArrivalBytes keeps handshakes and the pings of gRPC from counting as parts of a reply.
	minArrivalBytes = 16 << 10
)

// Counting returns the connection that a carrier must use in place of one that it has dialed. Dial does not wrap the
// connection itself, because an application's gRPC credentials may rely on its type.
func (r Route) Counting(conn net.Conn) net.Conn {
	if r.received == nil {
		return conn
	}
	return countingConn{conn, r.received}
}

// countingConn adds the bytes that are read from a connection to a counter.
type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

// reportArrival calls report whenever more bytes of replies have arrived from the peer, until ctx ends. The replies to
// other calls count too, because they share the link, and gRPC does not say which call the bytes belong to.
func (c *calls) reportArrival(ctx context.Context, report func()) {
	ticker := time.NewTicker(arrivalInterval)
	defer ticker.Stop()
	reported := c.received.Load()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if received := c.received.Load(); received-reported >= minArrivalBytes {
			reported = received
			report()
		}
	}
}
