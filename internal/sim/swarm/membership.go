package swarm

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Membership holds a run's random parameters for membership changes and leadership transfers.
type Membership struct {
	// Changes enables membership changes and leadership transfers.
	Changes  bool
	Spares   int           // machines outside the first configuration
	Gap      time.Duration // mean time between two requests
	Patience time.Duration // longest time that a caller waits for a change
	// Astray is the probability that an admin request goes to a non-leader.
	Astray float64
	// Users is the probability that an admin request goes to an arbitrary member for forwarding to the leader, as a
	// user's API call would.
	Users     float64
	Transfers float64 // probability that a request is a transfer of leadership
	// Sense is the probability that a random membership change targets a suitable peer, such as a learner for a
	// promotion.
	Sense float64
	// Moves is the probability that a machine switches to the new address that a membership change gives it.
	Moves      float64
	Priorities bool
	// Lost allows the run to destroy a voter permanently.
	Lost    bool
	Retires bool // removed machines are switched off when the faults end
}

// Machines returns the number of machines, members or not.
func (w *Swarm) Machines() int {
	n := w.Members + w.Membership.Spares
	if w.Hostile.On {
		n++
	}
	return n
}

// maxMachines limits the number of initial voters plus spare machines, so that simulations stay fast.
const maxMachines = 9

func (w *Swarm) drawMembership(r *Stream) {
	quiet := w.On == [Classes]bool{}
	for c := Break; c <= Noticed; c++ {
		on := r.Chance(0.5)
		w.On[c] = on && !quiet
		w.Rate[c] = r.rate(0.3, 1)
		w.Gap[c] = r.Between(w.Election/4, 20*w.Election)
		w.Span[c] = w.Election
	}
	m := Membership{
		Changes: r.Chance(0.6), Spares: 1 + r.Pick(4),
		Gap: r.Between(w.Election/4, 12*w.Election), Patience: r.Between(w.Election/8, 30*w.Election),
		Astray: r.rate(0.02, 0.4), Transfers: r.rate(0.05, 0.7), Sense: r.rate(0.4, 1),
		Moves: r.Unit(), Priorities: r.Chance(0.35), Lost: r.Chance(0.4),
	}
	m.Users = r.rate(0.2, 0.8)
	m.Retires = r.Chance(0.6)
	m.Spares = min(m.Spares, maxMachines-w.Members)
	if !m.Changes {
		m = Membership{}
	}
	w.Membership = m
	away := r.Chance(0.4)
	w.On[Away] = away && m.Changes && !quiet
	w.Gap[Away], w.Span[Away] = w.Length/4, w.Election
}

// Priority draws a member's priority. It is often 0, and rarely NeverLeader.
func (w *Swarm) Priority(draw *Stream) int {
	p := [...]int{0, 0, 0, 1, 2, 2, 3, raft.NeverLeader}[draw.Pick(8)]
	if !w.Membership.Priorities {
		return 0
	}
	return p
}

// Edits returns a random membership change for c, made of up to three operations such as adding or removing a peer.
// Some changes are deliberately invalid. pool lists all machines with their current addresses.
func (w *Swarm) Edits(draw *Stream, c *raft.Configuration, pool []raft.Peer) []message.Edit {
	n := [...]int{1, 1, 1, 2, 2, 3}[draw.Pick(6)]
	var edits []message.Edit
	for range 3 {
		edits = append(edits, w.edit(draw, c, pool))
	}
	return edits[:n]
}

func (w *Swarm) edit(draw *Stream, c *raft.Configuration, pool []raft.Peer) message.Edit {
	kind := [...]message.EditKind{
		message.EditAdd, message.EditAdd, message.EditAdd, message.EditAddLearner, message.EditAddLearner,
		message.EditRemove, message.EditRemove, message.EditRemove, message.EditPromote,
		message.EditPromote,
		message.EditDemote, message.EditAddr, message.EditPriority, message.EditReplace,
		message.EditReplace,
	}[draw.Pick(15)]
	sense, who, where := draw.Chance(w.Membership.Sense), draw.Unit(), draw.Unit()
	priority, shift := w.Priority(draw), draw.Pick(len(pool))
	if len(c.Voters) < 3 && kind == message.EditRemove {
		kind = message.EditAdd
	}
	if kind == message.EditReplace {
		return replace(append(slices.Clone(pool[shift:]), pool[:shift]...), where)
	}
	var fit []raft.Peer
	for _, p := range pool {
		if old, member := c.Peer(p.ID); member {
			p.Priority = old.Priority
		}
		if !sense || fits(kind, c, p.ID) {
			fit = append(fit, p)
		}
	}
	if len(fit) == 0 {
		fit = pool
	}
	p := fit[Scale(who, len(fit))]
	switch {
	case p.Priority == raft.Witness && kind != message.EditAddr:
	case kind == message.EditPriority, kind == message.EditAdd && sense:
		if _, member := c.Peer(p.ID); !member || kind == message.EditPriority {
			p.Priority = priority
		}
	case kind == message.EditAddr && where < w.Membership.Moves:
		p.Addr = string(p.ID) + ":" + string('2'+rune(8*where))
	}
	return message.Edit{Kind: kind, Peers: []raft.Peer{p}}
}

// fits reports whether an edit of that kind would change something for the peer.
func fits(kind message.EditKind, c *raft.Configuration, id raft.PeerID) bool {
	_, member := c.Peer(id)
	switch kind {
	case message.EditAdd, message.EditAddLearner:
		return !member
	case message.EditPromote:
		return c.IsLearner(id)
	case message.EditDemote:
		return c.IsVoter(id)
	}
	return member
}

// replace returns an edit that replaces the whole membership. The first few peers in pool become voters, and up to two
// more become learners. The random number u decides how many.
func replace(pool []raft.Peer, u float64) message.Edit {
	voters := 1 + Scale(u, min(5, len(pool)))
	learners := min(len(pool), voters+Scale(u*7-float64(int(u*7)), 3))
	return message.Edit{
		Kind: message.EditReplace, Peers: pool[:voters], Learners: pool[voters:learners],
	}
}
