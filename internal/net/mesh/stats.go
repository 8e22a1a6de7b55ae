package mesh

import (
	"fmt"
	"sync/atomic"

	"github.com/jraft-go/jraft/transport"
)

var _ transport.Diagnoser = (*Transport)(nil)

// Stats is a snapshot of the transport's counters. The public transport packages document the fields.
type Stats struct {
	Peers                                               map[string]PeerStats
	Refused, BadConnections, ClosedConnections, Dropped uint64
}

// PeerStats counts the messages to and from one peer address.
type PeerStats struct {
	Sent, SentBytes, Received, ReceivedBytes, Dropped, TooLarge, Refused, Failures uint64

	Connected bool
	LastError error
}

// counters are the live values of PeerStats.
type counters struct {
	sent, sentBytes, received, receivedBytes, dropped, tooLarge, refused, failures atomic.Uint64

	open      atomic.Int32 // the number of open streams to the peer
	lastError atomic.Pointer[error]
}

// fail records a connection failure. It stores the error before incrementing the count. Readers load them in the
// opposite order, so whoever sees the new count also sees the error.
func (c *counters) fail(err error) {
	c.lastError.Store(&err)
	c.failures.Add(1)
}

func (c *counters) copy() PeerStats {
	s := PeerStats{
		Sent: c.sent.Load(), SentBytes: c.sentBytes.Load(),
		Received: c.received.Load(), ReceivedBytes: c.receivedBytes.Load(),
		Dropped: c.dropped.Load(), TooLarge: c.tooLarge.Load(), Refused: c.refused.Load(),
		Failures: c.failures.Load(), Connected: c.open.Load() > 0,
	}
	if err := c.lastError.Load(); err != nil {
		s.LastError = *err
	}
	return s
}

// PeerError implements [transport.Diagnoser]. Log entries and heartbeats use separate streams, and a failure of either
// is an error. So is a stream that has reached the wrong process.
func (t *Transport) PeerError(addr string) error {
	p, ok := t.peers.Load(addr)
	if !ok {
		return nil
	}
	if s := p.(*peer).counters.copy(); !s.Connected {
		return s.LastError
	}
	if err := p.(*peer).wrongProcess(); err != nil {
		return err
	}
	if err := p.(*peer).bulk.lastFailure(); err != nil {
		return fmt.Errorf("the stream for entries is down: %w", err)
	}
	if err := p.(*peer).control.lastFailure(); err != nil {
		return fmt.Errorf("the stream for heartbeats and votes is down: %w", err)
	}
	return nil
}

// Stats returns a snapshot of the transport's counters, without blocking traffic.
func (t *Transport) Stats() Stats {
	s := Stats{Peers: make(map[string]PeerStats), Refused: t.refused.Load(),
		BadConnections: t.badConnections.Load(), Dropped: t.dropped.Load()}
	s.ClosedConnections = t.connections.closed.Load()
	t.peers.Range(func(addr, p any) bool {
		s.Peers[addr.(string)] = p.(*peer).counters.copy()
		return true
	})
	return s
}
