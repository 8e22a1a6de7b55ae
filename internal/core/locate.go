package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Addresses are in the log, and the log can't be changed without a quorum. So wrong addresses must
// never cost the quorum. An address is believed when the member with that id has answered there:
//
//   - A leader changes the addresses of voters only if a majority answers at the new ones.
//   - A member that does not reach a peer also tries the address that it was given at its start,
//     and any hint. These may be older than the log or newer, so only an answer decides.
//
// The transport still decides who may speak for an id.

// route is a way to a peer and back.
type route struct{ there, back string }

// id names a route in a [message.Locate]. It is never 0.
func (r route) id(salt uint64) uint64 {
	return salt<<33 | 1<<32 | uint64(raft.Checksum([]byte(r.there+" "+r.back)))
}

func (c *Core) tryRoute(to raft.PeerID, r route, salt uint64) {
	c.sendAt(to, r.there, &message.Locate{ID: r.id(salt), Addr: r.back})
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
		if wanted && r.id(0) == b.ID {
			c.relocate(m.From, r.there)
			c.relocate(c.o.ID, r.back)
			c.remind(m.From)
		}
	}
	if p := c.peer(m.From); p != nil && p.Incarnation != 0 &&
		!sameDirectory(m.Envelope.Incarnation, p.Incarnation) {
		return // another process with the member's id, and without its data
	}
	c.confirmMove(m.From, func(id uint64, _ route) bool { return id == b.ID })
}

// SetHints replaces the addresses at which members, this one included, have said that they are.
func (c *Core) SetHints(now time.Duration, hints []raft.Peer) {
	c.advance(now)
	c.hints = hints
}

// relocation says that a member answers at one address instead of another.
type relocation struct {
	id          raft.PeerID
	at, instead string
}

// relocated returns where a member answers instead of at an address.
func (c *Core) relocated(id raft.PeerID, addr string) (string, bool) {
	for _, r := range c.relocations {
		if r.id == id && r.instead == addr {
			return r.at, true
		}
	}
	return addr, false
}

// relocate notes where a member has answered.
func (c *Core) relocate(id raft.PeerID, addr string) {
	c.relocations = slices.DeleteFunc(c.relocations, func(r relocation) bool { return r.id == id })
	if known, _ := c.knownAddress(id); known != addr {
		listed, _ := c.configuration().Peer(id)
		c.relocations = append(c.relocations,
			relocation{id, addr, known}, relocation{id, addr, listed.Addr})
	}
}

// relocatedPeers returns the members that answer at another address than the configuration has.
func (c *Core) relocatedPeers() (list []raft.Peer) {
	if len(c.relocations) == 0 {
		return nil
	}
	for _, p := range c.configuration().Members() {
		if at, _ := c.relocated(p.ID, p.Addr); at != p.Addr {
			p.Addr = at
			list = append(list, p)
		}
	}
	return list
}

// searchRoutes returns the routes on which a peer may answer, if there is a choice.
func (c *Core) searchRoutes(id raft.PeerID) (list []route) {
	choices := func(id raft.PeerID) (addrs []string) {
		hint, _ := peerOf(c.hints, id)
		given, _ := c.o.Peers.Peer(id)
		inUse, _ := c.Address(id)
		known, _ := c.knownAddress(id)
		for _, addr := range [...]string{hint.Addr, given.Addr, inUse, known} {
			if addr != "" { // the last answer wins, so the known address comes last
				addrs = append(slices.DeleteFunc(addrs, func(a string) bool { return a == addr }), addr)
			}
		}
		return addrs
	}
	for _, there := range choices(id) {
		for _, back := range choices(c.o.ID) {
			list = append(list, route{there, back})
		}
	}
	if len(list) == 1 {
		return nil
	}
	return list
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
	if _, elsewhere := c.relocated(id, addr); elsewhere {
		c.lookFor(id)
	}
}

// move is the trial of the addresses that a change gives to voters.
type move struct {
	round   uint64 // of heartbeats, with which it began; 0: it has not
	triedAt time.Duration
	found   []raft.PeerID // at their new addresses
}

// newAddress returns the address that a change gives a peer, and whether it is reached at another
// one now.
func (c *Core) newAddress(ch *change, id raft.PeerID) (addr string, moves bool) {
	addr, _ = c.Address(id)
	listed, _ := c.configuration().Peer(id)
	if p, stays := ch.target.Peer(id); stays && p.Addr != listed.Addr {
		return p.Addr, p.Addr != addr
	}
	return addr, false
}

// moveRoutes returns the routes to a peer's new address: back to this leader's present one, and to
// its new one.
func (c *Core) moveRoutes(ch *change, id raft.PeerID) []route {
	there, _ := c.newAddress(ch, id)
	now, _ := c.Address(c.o.ID)
	next, _ := c.newAddress(ch, c.o.ID)
	return slices.Compact([]route{{there, now}, {there, next}})
}

// confirmMove notes who was found by the routes on which a peer has answered.
func (c *Core) confirmMove(from raft.PeerID, answered func(id uint64, r route) bool) {
	if c.peer(from) == nil || c.leading.change == nil || c.leading.change.move.round == 0 {
		return
	}
	ch := c.leading.change
	for i, r := range c.moveRoutes(ch, from) {
		found := [...]raft.PeerID{from, c.o.ID}[i]
		if answered(r.id(ch.move.round), r) && !slices.Contains(ch.move.found, found) {
			ch.move.found = append(ch.move.found, found)
		}
	}
}

// confirmOldMove takes the answer of a peer of revision 0 to a Locate. It goes to the address that
// the peer knows, so it can't prove a new one of this leader: the transport must name that.
func (c *Core) confirmOldMove(from raft.PeerID) {
	if !c.understands(from, envelope.Revision1) {
		own, _ := c.Address(c.o.ID)
		c.confirmMove(from, func(_ uint64, r route) bool { return r.back == own || r.back == c.o.Addr })
	}
}

// awaitAddresses reports whether a quorum answers at the addresses that would count after a change.
// They count at once, for the old voters too. An error means that it has not for too long.
func (c *Core) awaitAddresses(ch *change) (ready bool, err error) {
	both := raft.Configuration{Voters: ch.target.Voters, Outgoing: c.configuration().Voters}
	voters, mv := both.Members(), &ch.move
	moves := func(v raft.Peer) bool { _, moves := c.newAddress(ch, v.ID); return moves }
	if len(voters) == 1 || c.o.Revision0 || !slices.ContainsFunc(voters, moves) {
		return true, nil
	}
	if mv.round == 0 {
		c.broadcast()
		mv.round = c.leading.round
	}
	lately := max(mv.round, uint64(max(c.now-c.o.ElectionTimeout, 0)))
	answers := func(id raft.PeerID) bool {
		switch p := c.peer(id); {
		case c.standing(id).suspended():
			return false
		case moves(raft.Peer{ID: id}):
			return slices.Contains(mv.found, id)
		default:
			return id == c.o.ID || p != nil && p.AnsweredRound >= lately
		}
	}
	if ballotbox.Agreed(&both, answers) {
		return true, nil
	}
	if c.now-time.Duration(mv.round) > c.times.move {
		return false, c.errUnreachable(ch, slices.DeleteFunc(voters, func(v raft.Peer) bool {
			return answers(v.ID)
		}))
	}
	if mv.triedAt == 0 || c.now-mv.triedAt >= c.o.HeartbeatInterval {
		mv.triedAt = c.now
		for _, v := range slices.DeleteFunc(voters, func(v raft.Peer) bool { return v.ID == c.o.ID }) {
			for _, r := range c.moveRoutes(ch, v.ID) {
				c.tryRoute(v.ID, r, mv.round)
			}
		}
	}
	return false, nil
}

func (c *Core) errUnreachable(ch *change, silent []raft.Peer) error {
	var list []string
	for _, v := range silent {
		addr, _ := c.newAddress(ch, v.ID)
		list = append(list, fmt.Sprintf("%s at %s", v.ID, addr))
	}
	return fmt.Errorf("%w: with these addresses there would be no quorum: no answer that counts from "+
		"%s; nothing was changed. Check the addresses, and start the members there first",
		raft.ErrBadConfiguration, strings.Join(list, ", "))
}
