package transport

import (
	"context"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Network connects processes in memory, for tests. It can drop, delay, duplicate and reorder
// messages, and split into partitions. Messages travel encoded, as on a real network.
//
//	network := transport.NewNetwork(1)
//	options.Transport = network.Transport("n1:7000") // likewise for each member, with its address
//	...
//	network.Partition([]string{"n1:7000"}) // n1 is alone
//	network.Heal()
//
// The same seed and the same messages on a link produce the same faults. Delays use real time, or the virtual time of
// a testing/synctest bubble. All methods may be called concurrently.
type Network struct {
	seed  uint64
	stats struct{ sent, delivered, dropped, refused atomic.Uint64 }

	mu        sync.Mutex
	endpoints map[string]*endpoint
	links     map[route]Link
	rngs      map[stream]*rand.Rand
	sides     map[string]int // each address's side of the partition; unlisted addresses are on side 0
}

// route is one direction between two addresses.
type route struct{ from, to string }

// stream identifies a sequence of random numbers. Calls and messages on a route have separate sequences, so that
// calls don't change which messages are affected by faults.
type stream struct {
	route
	calls bool
}

// Link describes the faults of one direction between two addresses. The zero value is a perfect
// link: messages arrive at once and in order. Drop, Duplicate and Reorder are probabilities from 0
// to 1, drawn for each message. Requests and replies are dropped and delayed like messages.
type Link struct {
	Drop      float64
	Duplicate float64
	// Reorder is the probability that a message gets an extra delay, so that later messages overtake it.
	Reorder  float64
	DelayMin time.Duration
	DelayMax time.Duration // delays are uniform from DelayMin to DelayMax, and preserve the order
	// Cut makes the link lose all messages, including those already in flight.
	Cut bool
}

// NetworkStats counts messages.
type NetworkStats struct {
	Sent      uint64 // messages passed to Send
	Delivered uint64 // messages that reached a handler
	Dropped   uint64 // messages lost to Link.Drop, a cut link, a partition, a full queue or a closed receiver
	Refused   uint64 // messages that did not decode, or were for a member that the receiver does not run
}

// NewNetwork returns a network without faults.
func NewNetwork(seed uint64) *Network {
	return &Network{
		seed:      seed,
		endpoints: make(map[string]*endpoint),
		links:     make(map[route]Link),
		rngs:      make(map[stream]*rand.Rand),
	}
}

// Transport returns the transport of the process at addr, a host and a port. Repeated calls return the same transport
// until it is closed, and then a new one, as for a restarted process.
func (n *Network) Transport(addr string) Transport {
	n.mu.Lock()
	defer n.mu.Unlock()
	if e, ok := n.endpoints[addr]; ok {
		return e
	}
	e := &endpoint{net: n, addr: addr, links: make(map[string]*link)}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	n.endpoints[addr] = e
	return e
}

// Partition splits the network: addresses on different sides can't reach each other. All addresses
// that are not listed form one more side, so that Partition with one side isolates it. It replaces
// an earlier partition.
func (n *Network) Partition(sides ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sides = make(map[string]int)
	for i, addrs := range sides {
		for _, a := range addrs {
			n.sides[a] = i + 1
		}
	}
}

// Heal undoes Partition. It leaves links as they are: to repair one, use SetLink with the zero
// [Link].
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sides = nil
}

// SetLink sets the faults of one direction, from the next message on.
func (n *Network) SetLink(from, to string, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links[route{from, to}] = l
}

// Break ends the connection that carries messages from one address to another, as when a process
// dies. Messages in flight are lost, and the receiving members are notified if they are
// [BreakWatcher]s and the link is not cut. The next message opens a new connection.
func (n *Network) Break(from, to string) {
	n.mu.Lock()
	e := n.endpoints[from]
	n.mu.Unlock()
	if e == nil {
		return
	}
	e.linksMu.Lock()
	l := e.links[to]
	e.linksMu.Unlock()
	if l != nil {
		l.breakOff()
	}
}

// Stats returns the counts so far.
func (n *Network) Stats() NetworkStats {
	s := &n.stats
	return NetworkStats{s.sent.Load(), s.delivered.Load(), s.dropped.Load(), s.refused.Load()}
}

// open returns the endpoint that a route leads to, and whether messages pass now.
func (n *Network) open(r route) (*endpoint, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.endpoints[r.to]
	return e, e != nil && n.sides[r.from] == n.sides[r.to] && !n.links[r].Cut
}

// delivery holds the simulated delay for one copy of a message, and whether later messages may overtake it.
type delivery struct {
	delay     time.Duration
	reordered bool
}

// draw randomly decides the fate of the next message of a stream. It returns one delivery for each copy, and none for
// a dropped message. It consumes the same amount of random numbers for every message, so that enabling one kind of
// fault does not change where the others occur.
func (n *Network) draw(s stream) []delivery {
	n.mu.Lock()
	defer n.mu.Unlock()
	rng := n.rng(s)
	l := n.links[s.route]
	drop, twice, late := rng.Float64() < l.Drop, rng.Float64() < l.Duplicate, rng.Float64() < l.Reorder
	spread := float64(max(0, l.DelayMax-l.DelayMin))
	delay := l.DelayMin + time.Duration(spread*rng.Float64())
	hold := time.Duration(float64(max(l.DelayMax, time.Millisecond)) * 2 * rng.Float64())
	again := l.DelayMin + time.Duration(spread*rng.Float64())
	if drop {
		return nil
	}
	copies := []delivery{{delay: delay}}
	if late {
		copies[0] = delivery{delay + hold, true}
	}
	if twice {
		copies = append(copies, delivery{again + hold, true})
	}
	return copies
}

func (n *Network) rng(s stream) *rand.Rand {
	if n.rngs[s] == nil {
		name := s.from + "\x00" + s.to
		if s.calls {
			name += "\x00calls"
		}
		h := fnv.New64a()
		_, _ = io.WriteString(h, name) // a hash never fails
		n.rngs[s] = rand.New(rand.NewPCG(n.seed, h.Sum64()))
	}
	return n.rngs[s]
}
