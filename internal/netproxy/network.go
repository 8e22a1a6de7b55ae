// Package netproxy simulates a bad network between the hosts of a test or benchmark: delay, a limited uplink, resets
// and black holes.
//
// [Network.Listen] starts a TCP proxy on loopback for the connections of one host to another.
// [Network.Pipe] does the same in memory, and works in the virtual time of testing/synctest. Like a
// real proxy, both accept a connection first, and close it if the target refuses. Connecting takes
// one round trip. Packet loss and slow start are not modelled.
package netproxy

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// Any stands for every host, in SetDelay, Hold and Conns.
const Any = "*"

// path is one direction between two hosts.
type path struct{ from, to string }

// patterns returns the paths that match p, the most specific first.
func (p path) patterns() []path { return []path{p, {p.from, Any}, {Any, p.to}, {Any, Any}} }

// uplink is the bandwidth that all connections of a host share for sending.
type uplink struct {
	bytesPerSecond int
	freeAt         time.Time
}

// Network is a set of hosts with arbitrary names. All methods may be called concurrently, and also affect connections
// that are already open.
type Network struct {
	wg sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	delays  map[path]time.Duration
	uplinks map[string]*uplink
	held    map[path]bool
	// healed wakes the blocked connections. Heal closes it, and replaces it with a new channel.
	healed    chan struct{}
	listeners []net.Listener
	conns     []*Conn
}

// New returns a network without delays or faults.
func New() *Network {
	return &Network{delays: make(map[path]time.Duration), uplinks: make(map[string]*uplink),
		held: make(map[path]bool), healed: make(chan struct{})}
}

// Listen starts a proxy for the connections from one named host to another, and returns its loopback address. The proxy
// forwards them to the TCP address target.
func (n *Network) Listen(from, to, target string) (addr string, err error) {
	return n.ListenFunc(from, to, func() (net.Conn, error) { return net.Dial("tcp", target) })
}

// ListenFunc starts a proxy like [Network.Listen], but calls a function to reach the target, whose address may
// therefore change.
func (n *Network) ListenFunc(from, to string, dial func() (net.Conn, error)) (string, error) {
	return n.ListenShared(func(net.Conn) string { return from }, to, dial)
}

// ListenShared starts a proxy like [Network.ListenFunc], to which several hosts connect. The function from names the
// host that has made a connection.
func (n *Network) ListenShared(from func(net.Conn) string, to string, dial func() (net.Conn, error)) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return "", net.ErrClosed
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("netproxy: %w", err)
	}
	n.listeners = append(n.listeners, l)
	n.wg.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			n.proxy(path{from(client), to}, client, dial)
		}
	})
	return l.Addr().String(), nil
}

// Pipe returns an in-memory connection between two hosts. The function dial connects to the target.
func (n *Network) Pipe(from, to string, dial func() (net.Conn, error)) net.Conn {
	theirs, ours := net.Pipe()
	n.proxy(path{from, to}, ours, dial)
	return theirs
}

// SetDelay sets how long bytes travel from one host to another: half a round trip.
func (n *Network) SetDelay(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delays[path{from, to}] = d
}

// SetUplink limits what a host sends. Its connections get equal shares. 0 removes the limit.
func (n *Network) SetUplink(host string, bytesPerSecond int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.uplinks, host)
	if bytesPerSecond > 0 {
		n.uplinks[host] = &uplink{bytesPerSecond: bytesPerSecond}
	}
}

// Hold makes one direction a black hole: nothing arrives, not even the end of a connection. After
// Heal it all arrives late, as TCP retransmits it.
func (n *Network) Hold(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held[path{from, to}] = true
}

// Heal unblocks all traffic that [Network.Hold] or [Conn.Hold] has blocked.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.held)
	for _, c := range n.conns {
		clear(c.held)
	}
	close(n.healed)
	n.healed = make(chan struct{})
}

// Conns returns the open connections that the first host has made to the second, oldest first.
func (n *Network) Conns(from, to string) []*Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.conns), func(c *Conn) bool {
		return !slices.Contains(c.path.patterns(), path{from, to})
	})
}

// Reset ends all connections from and to a host.
func (n *Network) Reset(host string) {
	for _, c := range append(n.Conns(host, Any), n.Conns(Any, host)...) {
		c.Reset()
	}
}

// Close ends all listeners and connections, and waits for their goroutines.
func (n *Network) Close() {
	n.mu.Lock()
	n.closed = true
	for _, l := range n.listeners {
		_ = l.Close()
	}
	n.mu.Unlock()
	n.Reset(Any)
	n.wg.Wait()
}

func (n *Network) delay(p path) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, pattern := range p.patterns() {
		if d, ok := n.delays[pattern]; ok {
			return d
		}
	}
	return 0
}

// turnBytes is how much one connection may send before the host's other connections get their turn.
const turnBytes = 8 << 10

// reserve schedules up to turnBytes on a host's uplink. It returns how many of the bytes it scheduled, and when they
// will have been sent.
func (n *Network) reserve(host string, bytes int) (int, time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now, u := time.Now(), n.uplinks[host]
	if u == nil {
		return bytes, now
	}
	if u.freeAt.Before(now) {
		u.freeAt = now
	}
	bytes = min(bytes, turnBytes)
	u.freeAt = u.freeAt.Add(time.Duration(bytes) * time.Second / time.Duration(u.bytesPerSecond))
	return bytes, u.freeAt
}
