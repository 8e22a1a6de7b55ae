package sim

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// hostile simulates an attacker (see [swarm.Hostile]). Until the run ends, it sends well-formed messages of every type,
// with forged content, to random members. It reads the receiver's state to make them plausible. The group must stay
// safe and available regardless.
type hostile struct {
	c        *Cluster
	m        *member
	draw     *swarm.Stream
	received []raft.Message // the most recent messages

	silent bool // the machine has stopped sending
}

// hostileMemory is how many received messages the simulated attacker keeps for replay.
const hostileMemory = 64

func (c *Cluster) startHostile() {
	w := &c.swarm.Hostile
	if !w.On {
		return
	}
	h := &hostile{c: c, m: c.members[len(c.members)-1], draw: swarm.NewStream(c.Seed, 7007)}
	h.m.hostile = h
	if w.Learner && w.Removed {
		c.after(h.draw.Wait(c.swarm.Length/4), h.leave)
	}
	h.next()
}

func (h *hostile) next() {
	h.c.after(h.draw.Wait(h.c.swarm.Hostile.Gap), func() {
		if !h.silent {
			h.act()
			h.next()
		}
	})
}

// leave keeps asking the leader to remove the hostile machine until it is removed.
func (h *hostile) leave() {
	c := h.c
	if !h.isMember() || !c.firing {
		return
	}
	if l := c.leader(); l != nil && !l.paused {
		gone := message.Edit{Kind: message.EditRemove, Peers: []raft.Peer{{ID: h.m.ID, Addr: h.m.addr}}}
		c.askChange(l, []message.Edit{gone}, 0, 0)
	}
	c.after(c.swarm.Election, h.leave)
}

// isMember reports whether the hostile machine is in the committed configuration.
func (h *hostile) isMember() bool {
	conf := h.c.history.Members()
	_, member := conf.Peer(h.m.ID)
	return member || (conf.Index == 0 && h.c.swarm.Hostile.Learner)
}

// act sends one forged or replayed message to a random member. It consumes the same random numbers even if the message
// is suppressed, so that later messages are unaffected.
func (h *hostile) act() {
	c, d := h.c, h.draw
	to := c.members[d.Pick(len(c.members)-1)]
	again, which := d.Chance(c.swarm.Hostile.Replays), d.Unit()
	body := h.forge(to)
	msg := raft.Message{
		Cluster: "sim", Group: swarm.Group, From: h.m.ID, To: to.ID, Term: h.term(to), Body: body,
	}
	if again && len(h.received) > 0 {
		old := &h.received[swarm.Scale(which, len(h.received))]
		msg.Term, msg.Body = old.Term, old.Body
	}
	if !c.fire(swarm.Forged, to.Index, h.mayForge(&msg)) {
		return
	}
	data := transport.Encode(nil, &msg)
	l := c.links[h.m.Index*len(c.members)+to.Index]
	l.send(data, control, l.deliver)
}

// mayForge reports whether the simulated attacker may send msg. It excludes two attacks that the library is documented
// not to prevent. One is any message to a member that trusts unknown peers, as a new member does. The other is a valid
// command from a learner.
func (h *hostile) mayForge(msg *raft.Message) bool {
	to := h.c.member(msg.To)
	if !to.up() || h.c.history.Excuse(checkers.BelievedStranger, to.acceptsUnknownPeers()) {
		return false
	}
	p, ok := msg.Body.(*message.Propose)
	return !ok || !h.isMember() || slices.ContainsFunc(p.Commands, func(c message.Command) bool {
		return c.Kind != 0
	})
}

// remember keeps a received message for replay.
func (h *hostile) remember(msg *raft.Message) {
	if len(h.received) == hostileMemory {
		h.received = h.received[1:]
	}
	h.received = append(h.received, *msg)
}

// term draws a term near, above or far above that of the member.
func (h *hostile) term(of *member) raft.Term {
	now := of.Status.Term
	near, far := raft.Term(h.draw.Pick(4)), raft.Term(1)<<(8+h.draw.Pick(55))
	switch h.draw.Pick(8) {
	case 0:
		return now + far
	case 1:
		return far
	case 2, 3:
		return now + near
	case 4:
		return now - min(now, near)
	}
	return now
}

// index returns a random log index: near the start or the end of the member's log, or far beyond it.
func (h *hostile) index(of *member) raft.Index {
	last, near := of.Status.Last.Index, raft.Index(h.draw.Pick(8))
	return [...]raft.Index{
		last, last, last + near, last - min(last, near), of.Status.Committed, 0, near, 1 << 61,
	}[h.draw.Pick(8)]
}

func (h *hostile) id(of *member) raft.LogID {
	id := raft.LogID{Term: min(h.term(of), 1<<60), Index: h.index(of)}
	if h.draw.Chance(0.4) {
		return of.Status.Last
	}
	return id
}

// forge returns a forged message body of a random type.
func (h *hostile) forge(to *member) raft.Body {
	d, s := h.draw, &to.Status
	a, b, c := d.Chance(0.5), d.Chance(0.5), d.Chance(0.5)
	id, other, i, j := h.id(to), h.id(to), h.index(to), h.index(to)
	round, term, addr := uint64(d.Pick(1000))<<(d.Pick(50)), h.term(to), h.addr()
	origin := [...]uint32{0, s.Configuration.Origin, 12345}[d.Pick(3)]
	conf, entries, command := h.configuration(s), h.entries(id), h.command(s)
	switch d.Pick(18) {
	case 0, 1:
		return &message.RequestVote{Pre: a, Transfer: b, Last: id, Addr: addr, Origin: origin}
	case 2:
		return &message.RequestVoteReply{Pre: a, Granted: b, Removed: c, Asked: term}
	case 3, 4:
		return &message.AppendEntries{Prev: id, Commit: i, Entries: entries, Origin: origin}
	case 5:
		return &message.AppendEntriesReply{Reject: a, Match: i, Prev: j, Hint: other}
	case 6, 7:
		return &message.Heartbeat{Round: round, Commit: i, Addr: addr, Origin: origin,
			Acked: message.Acked{Incarnation: s.Incarnation, Last: other}, Renew: a}
	case 8:
		return &message.HeartbeatReply{Round: round, Received: i, Match: j, Lacks: a}
	case 9:
		return &message.ReadIndex{ID: round}
	case 10:
		return &message.ReadIndexReply{ID: round, Index: i, Refused: a}
	case 11:
		return &message.Propose{Sender: round, Seq: uint64(i), Commands: []message.Command{command}}
	case 12:
		return &message.ProposeReply{
			Sender: round, Seq: uint64(i), At: []raft.LogID{id},
			Refused: []message.Refusal{message.Refusal(j)},
		}
	case 13:
		return &message.InstallSnapshot{Meta: raft.SnapshotMeta{
			Last: id, Bytes: int64(round), Configuration: conf,
		}}
	case 14:
		return &message.InstallSnapshotReply{Last: id, Bytes: int64(round), Done: a, Failed: b, Match: i}
	}
	return [...]raft.Body{
		&message.TimeoutNow{}, &message.Members{Configuration: conf},
		&message.AskMembers{Newest: i, Addr: addr},
	}[d.Pick(3)]
}

// addr draws the address that the hostile machine claims: its own, none, an unused one, or another member's.
func (h *hostile) addr() string {
	n := h.draw.Pick(3 * len(h.c.members))
	if n < len(h.c.members) {
		return h.c.members[n].addr
	}
	return [...]string{"", "nowhere:1", h.m.addr}[n%3]
}

// configuration draws a configuration to forge: the hostile machine alone, the real configuration, or a huge one.
func (h *hostile) configuration(s *core.Status) raft.Configuration {
	self := raft.Peer{ID: h.m.ID, Addr: h.m.addr}
	conf, many := raft.Configuration{Voters: []raft.Peer{self}}, h.draw.Pick(2000)
	switch h.draw.Pick(3) {
	case 0:
		conf = s.Configuration.Clone()
	case 1:
		// Huge configurations slow down the simulation, so skip half of them.
		if many > 1000 {
			break
		}
		for i := range many {
			conf.Learners = append(conf.Learners, raft.Peer{ID: raft.PeerID("x" + string(rune('a'+i)))})
		}
	}
	conf.Index = s.Configuration.Index + raft.Index(h.draw.Pick(3))
	return conf
}

// entries returns up to three random forged log entries that follow prev.
func (h *hostile) entries(prev raft.LogID) (list []raft.Entry) {
	n, kind := h.draw.Pick(4), h.draw.Pick(6)
	for i := range n {
		k, data := raft.EntryCommand, checkers.Command(checkers.ForgedSerial, 0, 0)
		switch kind + i {
		case 0:
			k, data = raft.EntryNoop, nil
		case 1:
			k, data = raft.EntryConfiguration, []byte{0x80}
		case 2:
			k, data = raft.EntryConfiguration, raft.EncodeConfiguration(raft.Configuration{
				Voters: []raft.Peer{{ID: h.m.ID, Addr: h.m.addr}},
			})
		case 3:
			k, data = raft.EntryRestore, unknownPiece()
		}
		e, _ := raft.MakeEntry(nil, prev.Term, prev.Index+1+raft.Index(i), k, data)
		list = append(list, e)
	}
	return list
}

// command returns a random forged proposal: a valid client command, a malformed backup chunk, or a malformed session
// entry.
func (h *hostile) command(s *core.Status) message.Command {
	cmd := message.Command{Data: checkers.Command(checkers.ForgedSerial, 0, 0)}
	switch kind := h.draw.Unit(); {
	case kind < 0.3:
		cmd = message.Command{Kind: raft.EntryRestore, Data: unknownPiece()}
	case kind < 0.5:
		cmd = message.Command{Kind: raft.EntrySession, Data: make([]byte, message.SessionHead)}
	}
	return cmd
}

func unknownPiece() []byte {
	chunk := (&message.RestoreChunk{ID: 1}).Encode()
	chunk[12] = 1 << 6
	return chunk
}
