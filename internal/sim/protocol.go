package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Protocol returns what stands between a member and its links, for one life of the member: a
// transport that speaks the protocol of another Raft library ([transport.Foreign]). All members of
// the run then have one, and form a group in which members of that library could be. So the seeds
// test the core with what is left of its messages.
type Protocol func(Wire) Translator

// Translator carries messages as packets of its own.
type Translator interface {
	// Send takes a message of the member for the one at addr.
	Send(addr string, m *raft.Message)
	// Receive takes a packet that a link delivers.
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
		m.hear(msg)
	}
}

// hear gives a message to the core.
func (m *member) hear(msg raft.Message) {
	if !m.up() || !m.c.reaches(m, &msg) {
		return
	}
	from := m.c.member(msg.From)
	if from.hostile != nil && !from.hostile.mayForge(&msg) { // much may have happened since it left
		return
	}
	what, nums := record.Describe(&msg, from.Index)
	m.note("recv "+what, nums...)
	m.c.history.Hears(m.Member, &msg)
	m.noteAssurance(&msg)
	m.heardAt = m.c.now
	m.in.Messages, m.received = append(m.in.Messages, msg), append(m.received, &msg)
	if from.hostile != nil {
		m.feed() // while what mayForge has found still holds
	}
	m.arrived()
}

// sendTranslated gives a message to the translator after a delay.
func (m *member) sendTranslated(msg raft.Message, addr string, delay time.Duration) {
	m.after(delay, func() { m.translator.Send(addr, &msg) })
}

// Wire is what a [Translator] has instead of a clock and a network. Links lose, repeat and delay
// packets as they do with messages.
type Wire struct {
	Member          transport.Member
	Addr            string
	Life            uint64 // which start of the member this is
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
			m.after(0, func() { m.hear(msg) })
		},
	}
}
