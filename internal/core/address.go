package core

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Address returns where a peer is reached.
func (c *Core) Address(id raft.PeerID) (string, bool) {
	if addr, known := c.knownAddress(id); known {
		addr, _ = c.addresses.Relocated(id, addr)
		return addr, true
	}
	given, ok := c.o.Peers.Peer(id)
	return given.Addr, ok
}

// sendAt sends a message to an address that need not be the one that is known for the peer.
func (c *Core) sendAt(to raft.PeerID, addr string, body raft.Body) {
	at := len(c.out.Messages)
	if c.send(to, body); at < len(c.out.Messages) {
		c.out.Messages[at].Envelope.Via = addr
	}
}

// answerAt answers a peer that is not trusted, at its known address and at the one that it names.
// That is not remembered: a member of this group may have the same id.
func (c *Core) answerAt(m *raft.Message, body raft.Body) {
	named := ""
	switch b := m.Body.(type) {
	case *message.Heartbeat:
		named = b.Addr
	case *message.RequestVote:
		named = b.Addr
	}
	c.send(m.From, body)
	if known, _ := c.Address(m.From); named != "" && named != known {
		c.sendAt(m.From, named, body)
	}
}

// knownAddress returns the address of a peer in the configuration in force, unless the
// peer has given a newer one. A leader's own log is the newest, so it goes by the configuration.
// Peers outside the configuration must be answered, too: joining and removed members, and a leader
// that leads until its own removal is committed.
func (c *Core) knownAddress(id raft.PeerID) (string, bool) {
	conf := c.configuration()
	learned, newer := c.addresses.Learned(id, conf.Index)
	if newer && c.role != Leader {
		return learned, true
	}
	if p, ok := conf.Peer(id); ok {
		return p.Addr, true
	}
	newest, _ := c.newestKnown()
	if p, ok := newest.Peer(id); ok {
		return p.Addr, true
	}
	if l := c.leading; l != nil {
		if l.change != nil {
			for i := range l.change.joiners {
				if p := l.change.joiners[i].peer; p.ID == id {
					return p.Addr, true
				}
			}
		}
		for i := range l.leavers {
			if p := l.leavers[i].peer; p.ID == id {
				return p.Addr, true
			}
		}
	}
	if learned != "" {
		return learned, true
	}
	for was := conf; was.Index > 0; was = c.tail.ConfigurationAt(was.Index - 1) {
		if p, ok := was.Peer(id); ok {
			return p.Addr, true
		}
	}
	return "", false
}

// rememberAddr remembers where the sender of a message is reached. Unless its log is current, the
// address that it knows of itself may be out of date.
func (c *Core) rememberAddr(id raft.PeerID, addr string, current bool) {
	var index raft.Index
	if current {
		index = c.configuration().Index
	}
	c.addresses.Learn(id, addr, index)
}
