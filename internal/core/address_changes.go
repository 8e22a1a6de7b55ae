package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/core/roster"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Unlike in the paper, a membership change waits until a quorum has answered at the new addresses. Otherwise a typo
// could lose the quorum for good.

// addressCheck tracks whether voters are reachable at the new addresses in a membership change.
type addressCheck struct {
	// round is the heartbeat round in which the leader began to test the new addresses, or 0 before then.
	round   uint64
	triedAt time.Duration
	// found lists the members that have answered at their new addresses.
	found []raft.PeerID
}

// newAddress returns a peer's address after the membership change ch, and whether it differs from the current one.
func (c *Core) newAddress(ch *change, id raft.PeerID) (addr string, moves bool) {
	addr, _ = c.Address(id)
	listed, _ := c.configuration().Peer(id)
	if p, stays := ch.target.Peer(id); stays && p.Addr != listed.Addr {
		return p.Addr, p.Addr != addr
	}
	return addr, false
}

// moveRoutes returns the (peer address, leader address) pairs to probe before the membership change ch. The first has
// the leader's current address. A second has the leader's new address, if ch changes it.
func (c *Core) moveRoutes(ch *change, id raft.PeerID) []addresses.Route {
	there, _ := c.newAddress(ch, id)
	now, _ := c.Address(c.o.ID)
	next, _ := c.newAddress(ch, c.o.ID)
	return slices.Compact([]addresses.Route{{There: there, Back: now}, {There: there, Back: next}})
}

// confirmMove handles a reply to an address probe during a membership change. It marks the new address of the peer or
// the leader, or both, as reachable.
func (c *Core) confirmMove(m *raft.Message, answered uint64) {
	from, p := m.From, c.peer(m.From)
	if p == nil || c.leading.change == nil || c.leading.change.addresses.round == 0 {
		return
	}
	if p.incarnation != 0 && !message.SameDataDir(m.Envelope.Incarnation, p.incarnation) {
		// The sender has the member's ID but a different data directory, so ignore it.
		return
	}
	ch := c.leading.change
	for i, r := range c.moveRoutes(ch, from) {
		found := [...]raft.PeerID{from, c.o.ID}[i]
		if answered == r.ID(ch.addresses.round) && !slices.Contains(ch.addresses.found, found) {
			ch.addresses.found = append(ch.addresses.found, found)
		}
	}
}

// awaitAddresses reports whether a quorum would still be reachable after ch has changed the members' addresses. It
// checks both the old and the new set of voters, because the addresses take effect as soon as the change is appended.
// It returns an error if no quorum has answered for too long.
func (c *Core) awaitAddresses(ch *change) (ready bool, err error) {
	both := raft.Configuration{Voters: ch.target.Voters, Outgoing: c.configuration().Voters}
	voters, mv := both.Members(), &ch.addresses
	moves := func(v raft.Peer) bool { _, moves := c.newAddress(ch, v.ID); return moves }
	if len(voters) == 1 || !c.can(roster.AddressProbes) || !slices.ContainsFunc(voters, moves) {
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
			return id == c.o.ID || (p != nil && p.answeredRound >= lately)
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
				c.roster().TryRoute(v.ID, r, mv.round)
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
