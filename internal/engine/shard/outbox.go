package shard

import "github.com/jraft-go/jraft/raft"

// Addresses says where the peers of a group are. The core implements it.
type Addresses interface {
	Address(id raft.PeerID) (addr string, known bool)
}

// outbox sorts the messages of a turn by address, and keeps their order.
type outbox struct {
	byAddr map[string]*route
	used   []*route // those with messages, in the order of their first one
}

type route struct {
	addr string
	msgs []raft.Message
}

// maxRoutes is how many addresses keep their buffers from turn to turn.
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
	b.used = used[:0] // first: a send that panics is not repeated
	for _, r := range used {
		send(r.addr, r.msgs)
		clear(r.msgs)
		r.msgs = r.msgs[:0]
	}
	if len(b.byAddr) > maxRoutes {
		*b = outbox{}
	}
}
