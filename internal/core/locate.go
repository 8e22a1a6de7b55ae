package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file looks for peers that don't answer. Package addresses has the rules.

func (c *Core) tryRoute(to raft.PeerID, r addresses.Route, salt uint64) {
	c.sendAt(to, r.There, &message.Locate{ID: r.ID(salt), Addr: r.Back})
}

// onLocate answers any peer of the group: this member may not know the present ones.
func (c *Core) onLocate(from raft.PeerID, b *message.Locate) {
	if c.revision() == envelope.Revision0 {
		c.onAskMembers(from, &message.AskMembers{Addr: b.Addr}) // that is what it reads
		return
	}
	c.sendAt(from, b.Addr, &message.Located{ID: b.ID})
}

func (c *Core) onLocated(m *raft.Message, b *message.Located) {
	// Only a leader has a use for a directory without a vote. It may be a copy at a former address.
	wanted := c.role == Leader || c.configuration().Counts(m.From, m.Envelope.Incarnation)
	for _, r := range c.searchRoutes(m.From) {
		if wanted && r.ID(0) == b.ID {
			c.relocate(m.From, r.There)
			c.relocate(c.o.ID, r.Back)
			c.planHeartbeat(m.From)
		}
	}
	if p := c.peer(m.From); p != nil && p.Incarnation != 0 &&
		!sameDataDir(m.Envelope.Incarnation, p.Incarnation) {
		return // another process with the member's id, and without its data
	}
	c.confirmMove(m.From, func(id uint64, _ addresses.Route) bool { return id == b.ID })
}

// SetHints replaces the addresses at which members, this one included, have said that they are.
func (c *Core) SetHints(now time.Duration, hints []raft.Peer) {
	c.advance(now)
	c.addresses.SetHints(hints)
}

// relocate notes where a member has answered.
func (c *Core) relocate(id raft.PeerID, addr string) {
	known, _ := c.knownAddress(id)
	listed, _ := c.configuration().Peer(id)
	c.addresses.Relocate(id, addr, known, listed.Addr)
}

// searchRoutes returns the routes on which a peer may answer, if there is a choice.
func (c *Core) searchRoutes(id raft.PeerID) []addresses.Route {
	choices := func(id raft.PeerID) []string {
		given, _ := c.o.Peers.Peer(id)
		inUse, _ := c.Address(id)
		known, _ := c.knownAddress(id)
		return c.addresses.Choices(id, given.Addr, inUse, known) // the last answer wins
	}
	return addresses.Routes(choices(id), choices(c.o.ID))
}

// search looks for the peers that this member needs and does not reach: a leader for its silent
// followers, a member without a leader for the voters.
func (c *Core) search() {
	if c.now < c.searchAt || c.revision() == envelope.Revision0 {
		return
	}
	c.searchAt = c.now + c.times.search
	if c.leader == "" && !c.removed() {
		c.eachVoter(c.lookFor)
	}
	for _, p := range c.peers() {
		if c.now-p.LastReply >= c.times.search {
			c.lookFor(p.ID)
		}
	}
}

func (c *Core) lookFor(id raft.PeerID) {
	for _, r := range c.searchRoutes(id) {
		c.tryRoute(id, r, 0)
	}
}

// noteLeaderAddr takes the address that a leader names when it gets no answers. If they go to
// another one, a copy of the leader may have answered there, so it is looked for again.
func (c *Core) noteLeaderAddr(id raft.PeerID, addr string) {
	c.rememberAddr(id, addr, true)
	if _, elsewhere := c.addresses.Relocated(id, addr); elsewhere {
		c.lookFor(id)
	}
}
