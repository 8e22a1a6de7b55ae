package shard

import "github.com/jraft-go/jraft/raft"

// Addresses looks up the network addresses of a group's peers.
type Addresses interface {
	Address(id raft.PeerID) (addr string, known bool)
}

// outbox groups the outgoing messages of one event loop iteration by destination address, and preserves their order.
type outbox struct {
	byAddr map[string]*route
	used   []*route // the routes that have messages, in the order of their first message
}

type route struct {
	addr string
	msgs []raft.Message
}

// maxRoutes limits the number of destination addresses whose message buffers are kept for reuse.
const maxRoutes = 1024

func (b *outbox) add(msgs []raft.Message, peers Addresses) {
	for i := range msgs {
		addr, known := Destination(&msgs[i], peers)
		if !known {
			continue
		}
		r := b.route(addr)
		if len(r.msgs) == 0 {
			b.used = append(b.used, r)
		}
		r.msgs = append(r.msgs, msgs[i])
	}
}

func (b *outbox) route(addr string) *route {
	r := b.byAddr[addr]
	if r == nil {
		if b.byAddr == nil {
			b.byAddr = map[string]*route{}
		}
		r = &route{addr: addr}
		b.byAddr[addr] = r
	}
	return r
}

func (b *outbox) take(send func(addr string, msgs []raft.Message)) {
	used := b.used
	// Reset the list first, so that the next call doesn't resend these messages after a panic.
	b.used = used[:0]
	for _, r := range used {
		send(r.addr, r.msgs)
		clear(r.msgs)
		r.msgs = r.msgs[:0]
	}
	if len(b.byAddr) > maxRoutes {
		*b = outbox{}
	}
}
