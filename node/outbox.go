package node

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// outbox sorts the messages of one turn by receiver, so that each address is sent to once.
type outbox struct {
	slots     []slot
	connected []raft.Peer // what the transport was last asked to stay connected to
}

type slot struct {
	to   raft.PeerID
	msgs []raft.Message
}

// maxSlots is how many receivers are remembered from turn to turn.
const maxSlots = 256

// send gives the messages to the transport. Messages to a peer without a known address are dropped.
func (b *outbox) send(msgs []raft.Message, c *core.Core, t transport.Transport) {
	for i := range msgs {
		if via := msgs[i].Envelope.Via; via != "" {
			t.Send(via, msgs[i:i+1])
			continue
		}
		s := b.slot(msgs[i].To)
		s.msgs = append(s.msgs, msgs[i])
	}
	for i := range b.slots {
		s := &b.slots[i]
		if len(s.msgs) == 0 {
			continue
		}
		if addr, ok := c.Address(s.to); ok {
			t.Send(addr, s.msgs)
		}
		clear(s.msgs)
		s.msgs = s.msgs[:0]
	}
	if len(b.slots) > maxSlots {
		b.slots = nil
	}
}

func (b *outbox) slot(to raft.PeerID) *slot {
	for i := range b.slots {
		if b.slots[i].to == to {
			return &b.slots[i]
		}
	}
	b.slots = append(b.slots, slot{to: to})
	return &b.slots[len(b.slots)-1]
}

// connectVoters asks the transport of a voter to stay connected to the other voters.
func (l *loop) connectVoters(c *raft.Configuration) {
	o := &l.node.opts
	t, ok := o.Transport.(transport.Connector)
	if !ok {
		return
	}
	var others []raft.Peer
	for _, p := range slices.Concat(c.Voters, c.Outgoing) {
		if p.ID != o.ID && c.IsVoter(o.ID) {
			others = append(others, l.peer(c, p.ID))
		}
	}
	if !slices.Equal(others, l.outbox.connected) {
		l.outbox.connected = others
		t.KeepConnected(o.Group, others)
	}
}
