// Package discovery lets machines with the same configuration find their group, or agree on who
// founds it. See docs/decisions/0017-seeds-agree-on-the-founders.md.
//
// An [Agent] works in rounds. It sends its [Card] to some addresses, and each answers with its own.
// The host does the sending and the waiting: package autopilot, or the simulator.
package discovery

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Times, in rounds.
const (
	// RoundsPerTimeout is how many pauses between rounds make an election timeout.
	RoundsPerTimeout = 2

	announceEvery = RoundsPerTimeout     // a leader greets the seeds
	patience      = 4 * RoundsPerTimeout // before a founding, for an existing group to speak up
	memory        = 6 * RoundsPerTimeout // a caller is forgotten; above the longest round
)

// maxCallers bounds what an agent remembers. Those that don't fit call again.
const maxCallers = 64

// Options configure an agent.
type Options struct {
	Self   raft.Peer
	Expect int    // how many found the group; 0: this machine has no part in a founding
	Terms  uint32 // a checksum of the settings on which the quorum rests
	// Unanimous: the seeds come from a name, so machines may see different ones. Majorities of two
	// such lists need not overlap.
	Unanimous bool
	Random    uint64
	Save      func(Record) error // returns when the record is durable
}

// Member is what the agent needs to know of the member on its machine, once that runs.
type Member struct {
	Configuration raft.Configuration
	Commit        raft.Index
	Leader        raft.Peer
	Silent        []raft.PeerID // known to a leader
}

// Agent speaks for one machine. It is not safe for concurrent use.
type Agent struct {
	o      Options
	rand   *rand.Rand
	record Record // always what is on disk
	member *Member

	round   int
	seeds   []string // of this round
	callers []caller
	leaders []string // addresses heard since the round began
	attempt attempt
	waiting string
}

// caller is a machine that has sent its card lately. Replies make no callers: the transport proves
// who sends a request, but not who answers one that is for anybody.
type caller struct {
	Card
	round   int
	applies bool
}

// New returns an agent with the record that was saved last, or the zero one.
func New(o Options, r Record) (*Agent, error) {
	a := &Agent{o: o, rand: rand.New(rand.NewPCG(o.Random, 0)), record: r}
	a.attempt.wait = patience
	if r.ID == "" {
		return a, a.save(Record{ID: o.Self.ID, Dir: a.rand.Uint64() | 1})
	}
	if r.ID != o.Self.ID {
		return nil, fmt.Errorf("%w: the directory belongs to member %s, not %s", raft.ErrWrongCluster,
			r.ID, o.Self.ID)
	}
	return a, nil
}

func (a *Agent) save(r Record) error {
	err := a.o.Save(r)
	if err == nil {
		a.record = r
	}
	return err
}

// Settled reports whether the member may start, and with which first peers. Only the very
// directories that were chosen get any: a founder that has lost its disk must not found again.
func (a *Agent) Settled() (peers []raft.Peer, ok bool) {
	r := &a.record
	if slices.ContainsFunc(r.Chosen, func(f Founder) bool { return f.ID == r.ID && f.Dir == r.Dir }) {
		for _, f := range r.Chosen {
			peers = append(peers, raft.Peer{ID: f.ID, Addr: f.Addr})
		}
	}
	return peers, r.settled()
}

// Waiting says why the last round has not settled the founding.
func (a *Agent) Waiting() string { return a.waiting }

// Observe tells the agent how the member is doing.
func (a *Agent) Observe(m Member) error {
	a.member = &m
	// A member that runs without the agent's word had a log before it had an agent.
	return a.learn(m.Commit > 0 || !a.record.settled(), nil)
}

// learn records the outcome of the founding, which is final.
func (a *Agent) learn(exists bool, chosen []Founder) error {
	switch r := &a.record; {
	case exists && !r.Exists:
		return a.save(Record{ID: r.ID, Dir: r.Dir, Exists: true})
	case len(chosen) > 0 && !r.settled():
		return a.save(Record{ID: r.ID, Dir: r.Dir, Chosen: chosen})
	}
	return nil
}

func (a *Agent) card() Card {
	c := Card{Record: a.record, Addr: a.o.Self.Addr, Expect: a.o.Expect, Terms: a.o.Terms}
	if m := a.member; m != nil {
		c.Running, c.HasLog, c.Leader = true, m.Configuration.Index > 0, m.Leader.Addr
		if m.Commit > 0 { // before that, the life may be tentative
			c.Life = m.Configuration.Life
		}
	}
	return c
}

// Idle reports whether the member follows a leader. It then needs no rounds.
func (a *Agent) Idle() bool {
	m := a.member
	return m != nil && m.Leader.ID != "" && m.Leader.ID != a.o.Self.ID && a.listed(a.o.Self)
}

// listed reports whether the group has that member, at that address.
func (a *Agent) listed(p raft.Peer) bool {
	if a.member == nil {
		return false
	}
	listed, _ := a.member.Configuration.Peer(p.ID)
	return listed.Addr == p.Addr
}

// Begin begins a round, and returns what to send where.
func (a *Agent) Begin(seeds []string) (Card, []string) {
	a.round++
	a.callers = slices.DeleteFunc(a.callers, func(c caller) bool { return a.round-c.round > memory })
	to := slices.Concat(seeds, a.leaders)
	a.seeds, a.leaders = seeds, nil
	if m := a.member; m != nil {
		to = a.audience(m, to)
	}
	c := a.card()
	c.Ballot, c.Proposal = a.attempt.ballot, a.attempt.proposal
	slices.Sort(to)
	return c, slices.Compact(to)
}

// audience returns whom a running member greets. A leader greets seeds and members that it does not
// hear: they may be empty, and about to found a group. A member without a leader may have been
// removed, and asks everybody it knows of.
func (a *Agent) audience(m *Member, to []string) []string {
	leads := m.Leader.ID == a.o.Self.ID
	if a.Idle() || leads && a.round%announceEvery != 0 {
		return nil
	}
	for _, p := range m.Configuration.Members() {
		if leads && !slices.Contains(m.Silent, p.ID) {
			to = slices.DeleteFunc(to, func(addr string) bool { return addr == p.Addr })
		} else if leads || m.Configuration.IsVoter(p.ID) {
			to = append(to, p.Addr)
		}
	}
	return to
}

// End ends a round with the replies, by the address that was called. It reports whether the next
// round should begin without a pause.
func (a *Agent) End(replies map[string]Card) (hurry bool, err error) {
	for _, addr := range slices.Sorted(maps.Keys(replies)) {
		c := replies[addr]
		err = errors.Join(err, a.hear(&c))
	}
	if err != nil || a.record.settled() {
		a.attempt = attempt{wait: patience}
		return false, err
	}
	return a.advance(replies)
}

func (a *Agent) hear(c *Card) error {
	if c.Leader != "" && len(a.leaders) < maxCallers && !slices.Contains(a.leaders, c.Leader) {
		a.leaders = append(a.leaders, c.Leader)
	}
	return a.learn(c.Exists, c.Chosen)
}

// Answer returns the reply to the card of a machine that the application admits. If this member
// has admitted it as the leader, the machine applies to be added.
func (a *Agent) Answer(c Card, applies bool) (Card, error) {
	own := a.card()
	switch {
	case c.ID == own.ID && c.Dir != own.Dir:
		return Card{}, fmt.Errorf("the machines at %s and %s have the same id %s: change one", c.Addr,
			own.Addr, c.ID)
	case c.Life != 0 && own.Life != 0 && c.Life != own.Life:
		return Card{}, fmt.Errorf("%s and %s belong to different groups of the same name: start the "+
			"wrong side with empty directories", c.ID, own.ID)
	}
	if err := a.hear(&c); err != nil {
		return Card{}, err
	}
	at := slices.IndexFunc(a.callers, func(k caller) bool { return k.ID == c.ID })
	if at >= 0 {
		a.callers[at] = caller{c, a.round, applies}
	} else if len(a.callers) < maxCallers {
		a.callers = append(a.callers, caller{c, a.round, applies})
	}
	err := a.vote(&c)
	return a.card(), err
}

// Applicants returns the machines that ask to be in the group at their address, the oldest first.
func (a *Agent) Applicants() (list []raft.Peer) {
	a.callers = slices.DeleteFunc(a.callers, func(c caller) bool { return a.listed(c.Peer()) })
	for i := range a.callers {
		if c := &a.callers[i]; c.applies && c.Running {
			list = append(list, c.Peer())
		}
	}
	return list
}

// Dismiss forgets applicants. One that asks again goes to the back of the queue.
func (a *Agent) Dismiss(peers []raft.Peer) {
	a.callers = slices.DeleteFunc(a.callers, func(c caller) bool {
		return slices.Contains(peers, c.Peer())
	})
}
