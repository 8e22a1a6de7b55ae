package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Protocol creates a translator that converts a member's messages to and from the wire protocol of another Raft library
// ([transport.Foreign]). It is called each time a member starts. All members use a translator, so the run tests the
// core with only the messages and fields that the other protocol can carry.
type Protocol func(Wire) Translator

// Translator converts messages to and from the packets of another protocol.
type Translator interface {
	// Send sends the member's message to addr.
	Send(addr string, m *raft.Message)
	// Receive handles a packet that a link delivers.
	Receive(packet []byte)
}

// receive decodes a message that a link delivers.
func (m *member) receive(data []byte) {
	if m.translator != nil {
		if m.up() {
			m.translator.Receive(data)
		}
		return
	}
	msg, err := transport.Decode(data)
	m.c.check(err == nil || m.c.swarm.Hostile.On, "codec", "decode: %v", err)
	if m.hostile != nil {
		m.hostile.remember(&msg)
	}
	if err == nil {
		m.deliver(msg)
	}
}

// deliver passes a decoded message to the core.
func (m *member) deliver(msg raft.Message) {
	if !m.up() || !m.c.reaches(m, &msg) {
		return
	}
	from := m.c.member(msg.From)
	// Drop a forged message that is outside the library's threat model. Decide on delivery, because that depends on the
	// receiver's current state.
	if from.hostile != nil && !from.hostile.mayForge(&msg) {
		return
	}
	what, nums := record.Describe(&msg, from.Index)
	m.note("recv "+what, nums...)
	m.c.history.Hears(m.Member, &msg)
	m.noteAssurance(&msg)
	m.noteConfirmation(&msg)
	m.heardAt = m.c.now
	m.in.Messages, m.received = append(m.in.Messages, msg), append(m.received, &msg)
	if from.hostile != nil {
		// Process a forged message at once. It is within the library's threat model now, but may not be after the
		// member's state changes.
		m.feed()
	}
	m.arrived()
}

// sendTranslated sends msg after a delay, in the wire protocol of another Raft library.
func (m *member) sendTranslated(msg raft.Message, addr string, delay time.Duration) {
	m.after(delay, func() { m.translator.Send(addr, &msg) })
}

// Wire gives a [Translator] a simulated clock, and a network that loses, duplicates and delays packets.
type Wire struct {
	Member          transport.Member
	Addr            string
	Life            uint64 // identifies this start of the member
	ElectionTimeout time.Duration

	Now     func() time.Duration
	After   func(time.Duration, func())
	Post    func(addr string, bulk bool, packet []byte)
	Deliver func(raft.Message)
}

func (m *member) wire() Wire {
	return Wire{
		Member: transport.Member{Cluster: "sim", Group: swarm.Group, ID: m.ID}, Addr: m.addr,
		Life: m.Life, ElectionTimeout: m.c.swarm.Election, Now: m.clock, After: m.after,
		Post: func(addr string, isBulk bool, packet []byte) {
			in := control
			if isBulk {
				in = bulk
			}
			for _, to := range m.c.members {
				if to.addr == addr && to != m {
					l := m.c.links[m.Index*len(m.c.members)+to.Index]
					l.send(packet, in, l.deliver)
				}
			}
		},
		Deliver: func(msg raft.Message) {
			m.after(0, func() { m.deliver(msg) })
		},
	}
}
