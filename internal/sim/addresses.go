package sim

import (
	"strings"

	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// memberAt returns the machine that listens at an address, or nil. Once the cluster heals, messages
// to a former address of a machine reach it.
func (c *Cluster) memberAt(addr string) *member {
	for _, m := range c.members {
		if m.addr == addr || m.formerAddr == addr {
			return m
		}
	}
	if id, _, _ := strings.Cut(addr, ":"); !c.firing {
		return c.member(raft.PeerID(id))
	}
	return nil
}

// resolve returns the machine that listens at the address to which m would send msg. If m knows no address or nobody
// listens there, resolve returns nil and the message is lost.
func (m *member) resolve(msg *raft.Message) *member {
	if addr, ok := shard.Destination(msg, m.machine); ok {
		if to := m.c.memberAt(addr); to != nil {
			return to
		}
	}
	m.c.report.Membership.Unreachable++
	return nil
}

// peers returns a raft.Peer for each machine except the simulated attacker.
func (c *Cluster) peers() (list []raft.Peer) {
	for _, m := range c.members {
		if m.Hostile {
			continue // no operator would add a hostile machine
		}
		list = append(list, raft.Peer{ID: m.ID, Addr: m.addr, Priority: swarm.Kind(m.Witness)})
	}
	return list
}

// move restarts the machine at another address. If forwards is set, messages to the old address still reach the
// machine.
func (m *member) move(addr string, forwards bool) {
	if m.addr == addr || m.gone {
		return
	}
	m.formerAddr = ""
	if forwards {
		m.formerAddr = m.addr
	}
	m.addr = addr
	m.c.report.Membership.Moves++
	m.note("moves")
	m.crash(false, m.c.swarm.Election/4)
}
