package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// addressCheck is the trial of the addresses that a change gives to voters.
type addressCheck struct {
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
func (c *Core) moveRoutes(ch *change, id raft.PeerID) []addresses.Route {
	there, _ := c.newAddress(ch, id)
	now, _ := c.Address(c.o.ID)
	next, _ := c.newAddress(ch, c.o.ID)
	return slices.Compact([]addresses.Route{{There: there, Back: now}, {There: there, Back: next}})
}

// confirmMove notes who was found by the routes on which a peer has answered.
func (c *Core) confirmMove(from raft.PeerID, answered func(id uint64, r addresses.Route) bool) {
	if c.peer(from) == nil || c.leading.change == nil || c.leading.change.addresses.round == 0 {
		return
	}
	ch := c.leading.change
	for i, r := range c.moveRoutes(ch, from) {
		found := [...]raft.PeerID{from, c.o.ID}[i]
		if answered(r.ID(ch.addresses.round), r) && !slices.Contains(ch.addresses.found, found) {
			ch.addresses.found = append(ch.addresses.found, found)
		}
	}
}

// confirmOldMove takes the answer of a peer of revision 0 to a Locate. It goes to the address that
// the peer knows, so it can't prove a new one of this leader: the transport must name that.
func (c *Core) confirmOldMove(from raft.PeerID) {
	if !c.understands(from, envelope.Revision1) {
		own, _ := c.Address(c.o.ID)
		c.confirmMove(from, func(_ uint64, r addresses.Route) bool {
			return r.Back == own || r.Back == c.o.Addr
		})
	}
}

// awaitAddresses reports whether a quorum answers at the addresses that would count after a change.
// They count at once, for the old voters too. An error means that it has not for too long.
func (c *Core) awaitAddresses(ch *change) (ready bool, err error) {
	both := raft.Configuration{Voters: ch.target.Voters, Outgoing: c.configuration().Voters}
	voters, mv := both.Members(), &ch.addresses
	moves := func(v raft.Peer) bool { _, moves := c.newAddress(ch, v.ID); return moves }
	unanswerable := c.revision() == envelope.Revision0 // it can't read where a member was found
	if len(voters) == 1 || unanswerable || !slices.ContainsFunc(voters, moves) {
		return true, nil
	}
	if mv.round == 0 {
		c.broadcast()
		mv.round = c.leading.round
	}
	lately := max(mv.round, uint64(max(c.now-c.o.ElectionTimeout, 0)))
	answers := func(id raft.PeerID) bool {
		switch p := c.peer(id); {
		case c.voteStatus(id).suspended():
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
