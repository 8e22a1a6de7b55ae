package transport

import (
	"bytes"
	"container/heap"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/bootstrap"
	"github.com/jraft-go/jraft/raft"
)

// linkBytes limits the bytes in flight on one link. Further messages are dropped.
const linkBytes = 64 << 20

// endpoint is one process's transport on a [Network].
type endpoint struct {
	Registry
	bootstrap.InMemory
	net    *Network
	addr   string
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts the goroutines of links, and the calls in progress

	linksMu sync.Mutex
	closed  bool
	links   map[string]*link // by destination address
}

// MaxMessageBytes implements [Transport].
func (e *endpoint) MaxMessageBytes() int { return linkBytes }

// Addr implements [Transport].
func (e *endpoint) Addr() string { return e.addr }

// Send implements [Transport].
func (e *endpoint) Send(addr string, msgs []raft.Message) {
	e.net.stats.sent.Add(uint64(len(msgs)))
	l := e.link(addr)
	if l == nil {
		e.net.stats.dropped.Add(uint64(len(msgs)))
		return
	}
	now := time.Now()
	for i := range msgs {
		b := Encode(make([]byte, 0, EncodedBytes(&msgs[i])), &msgs[i])
		copies := e.net.draw(stream{route: l.route})
		if len(copies) == 0 {
			e.net.stats.dropped.Add(1)
		}
		for n, c := range copies {
			if n > 0 {
				// Give a duplicated message its own bytes, because a decoded message refers to the buffer that it came
				// from.
				b = bytes.Clone(b)
			}
			l.push(now, msgs[i].From, b, c)
		}
	}
	l.signal()
}

// Close implements [Transport].
func (e *endpoint) Close() error {
	e.linksMu.Lock()
	first := !e.closed
	e.closed = true
	e.linksMu.Unlock()
	if first {
		e.net.mu.Lock()
		delete(e.net.endpoints, e.addr)
		e.net.mu.Unlock()
		e.cancel()
	}
	e.wg.Wait()
	e.Registry.Close()
	if first {
		for _, l := range e.links {
			l.reportBreak()
		}
	}
	return nil
}

// link returns the simulated connection to addr, and creates it on first use. It returns nil once the endpoint is
// closed.
func (e *endpoint) link(addr string) *link {
	e.linksMu.Lock()
	defer e.linksMu.Unlock()
	if e.closed {
		return nil
	}
	l := e.links[addr]
	if l == nil {
		l = &link{net: e.net, route: route{e.addr, addr}, wake: make(chan struct{}, 1),
			senders: make(map[raft.PeerID]bool)}
		e.links[addr] = l
		e.wg.Go(func() { l.run(e.ctx.Done()) })
	}
	return l
}

// link carries the messages of one direction and delivers each when its delay is over.
type link struct {
	net   *Network
	route route
	// wake signals the delivery goroutine that messages were queued, or that the link broke.
	wake chan struct{}

	mu       sync.Mutex
	inFlight parcels
	bytes    int // the total size of inFlight
	// seq numbers the queued messages, so that those with equal arrival times stay in order.
	seq uint64
	// last is the arrival time of the latest in-order message. The next in-order message must not arrive earlier.
	last    time.Time
	senders map[raft.PeerID]bool
	broken  bool // the link broke, and the receiver has not been notified yet
}

func (l *link) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// breakOff drops all messages in flight. The receiver is notified of the break after any delivery in progress.
func (l *link) breakOff() {
	l.mu.Lock()
	l.net.stats.dropped.Add(uint64(len(l.inFlight)))
	l.inFlight, l.bytes, l.broken = nil, 0, true
	l.mu.Unlock()
	l.signal()
}

// takeBreak reports whether the link broke since the last call.
func (l *link) takeBreak() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	broken := l.broken
	l.broken = false
	return broken
}

// reportBreak notifies the receiver that the link has ended, unless a partition prevents that.
func (l *link) reportBreak() {
	// Copy l.senders under the lock, because a concurrent Send may still be adding to it.
	l.mu.Lock()
	senders := slices.Sorted(maps.Keys(l.senders))
	l.mu.Unlock()
	if to, open := l.net.open(l.route); open {
		for _, id := range senders {
			to.StreamBroken(id)
		}
	}
}

func (l *link) push(now time.Time, from raft.PeerID, b []byte, c delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.senders[from] = true
	if l.bytes+len(b) > linkBytes {
		l.net.stats.dropped.Add(1)
		return
	}
	due := now.Add(c.delay)
	if !c.reordered {
		if due.Before(l.last) {
			due = l.last
		}
		l.last = due
	}
	l.seq++
	l.bytes += len(b)
	heap.Push(&l.inFlight, parcel{due, l.seq, b})
}

// take removes and returns the messages that have arrived by now, in order of arrival. It also returns the time until
// the next arrival, which is negative if no message is in flight.
func (l *link) take(now time.Time) (arrived [][]byte, wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.inFlight) > 0 && !l.inFlight[0].due.After(now) {
		p := heap.Pop(&l.inFlight).(parcel)
		l.bytes -= len(p.bytes)
		arrived = append(arrived, p.bytes)
	}
	if len(l.inFlight) == 0 {
		return arrived, -1
	}
	return arrived, l.inFlight[0].due.Sub(now)
}

func (l *link) run(done <-chan struct{}) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		if l.takeBreak() {
			l.reportBreak()
		}
		arrived, wait := l.take(time.Now())
		if len(arrived) > 0 {
			l.deliver(arrived)
			continue
		}
		// Stop the timer of an idle link, because a pending timer would advance the clock of a synctest bubble.
		timer.Stop()
		if wait >= 0 {
			timer.Reset(wait)
		}
		select {
		case <-l.wake:
		case <-timer.C:
		case <-done:
			return
		}
	}
}

func (l *link) deliver(arrived [][]byte) {
	stats := &l.net.stats
	to, open := l.net.open(l.route)
	if !open {
		stats.dropped.Add(uint64(len(arrived)))
		return
	}
	msgs := make([]raft.Message, 0, len(arrived))
	for _, b := range arrived {
		if m, err := to.Decode(b); err == nil {
			msgs = append(msgs, m)
		}
	}
	delivered := len(msgs) - to.Deliver(msgs)
	stats.delivered.Add(uint64(delivered))
	stats.refused.Add(uint64(len(arrived) - delivered))
}

// parcel is one encoded message in flight.
type parcel struct {
	due   time.Time
	seq   uint64
	bytes []byte
}

// parcels is a heap, ordered by time of arrival and then by time of sending.
type parcels []parcel

func (p parcels) Len() int { return len(p) }
func (p parcels) Less(i, j int) bool {
	if !p[i].due.Equal(p[j].due) {
		return p[i].due.Before(p[j].due)
	}
	return p[i].seq < p[j].seq
}
func (p parcels) Swap(i, j int) { p[i], p[j] = p[j], p[i] }
func (p *parcels) Push(x any)   { *p = append(*p, x.(parcel)) }
func (p *parcels) Pop() any {
	old := *p
	last := old[len(old)-1]
	old[len(old)-1] = parcel{}
	*p = old[:len(old)-1]
	return last
}
