// Package discovery lets machines with the same settings find their Raft group, or agree on its initial voters. See
// docs/internals/decisions/0017-seeds-agree-on-the-founders.md.
//
// Each machine runs an [Agent], which works in rounds. In a round it sends a [Card], a description of its machine, to
// some addresses, and each recipient replies with its own card. The agent does no I/O itself: package autopilot or the
// simulator delivers the messages.
//
// An incoming request may come from an unrelated deployment that once used this machine's address. So an agent learns
// about its group only from replies to its own requests. It sends those only to its configured seed addresses, and to
// addresses that the seeds name.
package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These durations are measured in rounds of the discovery protocol.
const (
	// RoundsPerTimeout sets the pause between discovery rounds, which is the election timeout divided by this number.
	RoundsPerTimeout = 2

	// announceEvery is the interval, in discovery rounds, at which a leader announces its group to the seeds.
	announceEvery = RoundsPerTimeout
	// bootstrapWaitRounds delays a bootstrap, so that an existing group has time to announce itself.
	bootstrapWaitRounds = 4 * RoundsPerTimeout
	// callerExpiryRounds is how many discovery rounds an agent remembers the sender of a request. It must outlast the
	// slowest round.
	callerExpiryRounds = 6 * RoundsPerTimeout
)

// maxCallers limits how many senders of requests an agent remembers. Dropping further senders is harmless, because they
// repeat their requests.
const maxCallers = 64

// Options configure an agent.
type Options struct {
	// Self is this machine's member. On a witness, its Priority is [raft.Witness].
	Self raft.Peer
	// Expect is the number of initial voters. If it is 0, this machine takes no part in a bootstrap.
	Expect int
	// Terms is a checksum of the settings that determine the bootstrap quorum. Machines bootstrap together only if
	// their checksums match. It is unrelated to Raft terms.
	Terms uint32
	// Unanimous makes a bootstrap require all seed machines, not just a majority. It is set if the seeds come from DNS,
	// where each machine may see a different list. Majorities of different lists need not overlap, so they could
	// bootstrap two groups.
	Unanimous bool
	// Manual makes this machine bootstrap only at an operator's request.
	Manual bool
	Random uint64
	Save   func(Record) error // returns when the record is durable
}

// Member is the status of the Raft member on the agent's machine. It is available once that member has started.
type Member struct {
	Configuration raft.Configuration
	Commit        raft.Index
	Leader        raft.Peer
	Removed       bool
	// Silent lists the members that are not responding to this leader.
	Silent []raft.PeerID
	// Avoided lists the members whose configured addresses must not be called, because this group may be a copy of the one
	// that runs there; see moves.go.
	Avoided []raft.Peer
	// NeedsLeader is true if this process can't work without reaching the leader. It then requests a leadership
	// transfer when the leader is unreachable; see handover.go.
	NeedsLeader bool
	// Held is true while the group's side effects are paused, as in a copy that was imported with --hold.
	Held bool
}

// Agent runs the discovery protocol for one machine. It is not safe for concurrent use.
type Agent struct {
	o      Options
	rand   *rand.Rand
	record Record // always equal to the record on disk
	member *Member
	// departures is record.Dead, including the entries that the disk has not taken yet; see removal.go.
	departures []Departure

	round   int
	seeds   []string
	callers []caller
	// extraAddrs lists addresses to contact in the next discovery round, besides the seeds.
	extraAddrs []string
	attempt    attempt
	ordered    bool
	waiting    string
	// keptOut is set if the leader's last reply said that this removed member may not rejoin.
	keptOut bool

	missedLeader string // the address of a leader that this machine can't reach; see handover.go
	// missedFrom is the discovery round in which the leader was first found unreachable.
	missedFrom int

	// unmoved lists the members that have spoken from an address in Member.Avoided. unmovedFrom is the discovery round in
	// which the first one did.
	unmoved     []raft.Peer
	unmovedFrom int

	// seedlessAddr is the address of the last member of a seedless group that has called this seed, and seedlessRound is the
	// discovery round of that call. See seedless.go.
	seedlessAddr  string
	seedlessRound int

	leaving bool
	// omitted is the highest log index at which a leader has reported that this machine is not a member.
	omitted raft.Index
	// leaveRequests maps each member that has asked to be removed to the discovery round of its latest request.
	leaveRequests map[raft.PeerID]int
}

// caller is a machine that has recently sent a discovery request to this agent. Replies don't count, because the
// transport authenticates only requests.
type caller struct {
	Card
	round   int
	applies bool
}

// New returns an agent. r is the record that was last passed to Options.Save, or the zero Record on the first start.
func New(o Options, r Record) (*Agent, error) {
	a := &Agent{o: o, rand: rand.New(rand.NewPCG(o.Random, 0)), record: r, departures: r.Dead}
	a.attempt.wait = bootstrapWaitRounds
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

// Settled reports whether the local member may start: the group exists, or its initial voters are chosen. peers lists
// those voters if this machine is one of them. It is nil if the machine has since lost its disk, because it must not
// bootstrap twice.
func (a *Agent) Settled() (peers []raft.Peer, ok bool) {
	r := &a.record
	if r.founds() {
		peers = peersOf(r.Chosen)
	}
	return peers, r.settled()
}

// Origin returns the checksum of the group's initial peers, which identifies the group that the seeds have agreed on.
// It returns 0 if the checksum is not known.
func (a *Agent) Origin() uint32 { return a.record.Origin }

// Waiting returns why this machine is not in its group yet, or "" if the agent knows no reason.
func (a *Agent) Waiting() string {
	switch {
	case !a.record.settled():
		return a.waiting
	case a.keptOut && !a.Idle() && !a.leads():
		return "this member was removed, and does not rejoin by itself: stop it, add it again, or " +
			"start it with an empty directory"
	case a.member == nil:
	case a.recordWithIdentity().Copy:
		return "this directory is a copy: the original has answered at the member's address. Stop this " +
			"machine, or start it with another id and an empty directory"
	case a.member.Configuration.Index == 0:
		return "this machine asks to join, and waits for a leader to add it"
	case a.member.Leader.ID == "" && a.member.Held && len(a.seeds) == 0:
		return "this member is held and is no seed, so it may be a copy, and asks only its stored peers for the leader. " +
			"If it belongs to the real group, add its address to its seeds"
	case a.member.Leader.ID == "":
		return "this machine asks the seeds for the leader"
	}
	return ""
}

// Observe passes the member's current status to the agent.
func (a *Agent) Observe(m Member) error {
	a.member = &m
	// The refusal may have come from the former members of a recovered group, and no later reply need revoke it.
	a.keptOut = a.keptOut && !a.Idle() && !a.leads()
	// A committed entry proves that the group exists. So does a member that runs before discovery has finished, because
	// its log must predate the autopilot.
	err := a.learn(&Record{Exists: m.Commit > 0 || !a.record.settled()})
	if r := a.recordWithIdentity(); r.Origin != a.record.Origin || r.Life != a.record.Life ||
		r.Copy != a.record.Copy {
		err = cmp.Or(err, a.save(r))
	}
	return cmp.Or(err, a.saveMembership(Record{Joined: a.ownListing(), Added: a.additions()}))
}

// recordWithIdentity returns the agent's record, updated with the group's IDs from the member's configuration. The
// random ID (Life) is copied only once it is committed. It stays in the record after a restart, when the commit index
// is 0 again.
func (a *Agent) recordWithIdentity() Record {
	r := a.record
	if m := a.member; m != nil {
		r.Origin, r.Copy = cmp.Or(m.Configuration.Origin, r.Origin), r.Copy && !a.listed(a.o.Self)
		if m.Commit > 0 {
			r.Life = m.Configuration.Life
		} else if r.Life != m.Configuration.Life {
			r.Life = 0
		}
	}
	return r
}

// learn saves two facts from the given record, if they are new: that the group exists, and who its initial voters are.
// Neither is ever revoked.
func (a *Agent) learn(told *Record) error {
	switch r := &a.record; {
	case told.Exists && !r.Exists:
		return a.save(Record{
			ID: r.ID, Dir: r.Dir, Exists: true, Origin: cmp.Or(r.Origin, told.Origin), Joined: r.Joined,
			Seedless: a.member != nil && !r.settled(), SeedTerms: a.o.Terms,
		})
	case len(told.Chosen) > 0 && !r.settled():
		first := message.WithOrigin(raft.Configuration{Voters: peersOf(told.Chosen)})
		next := Record{ID: r.ID, Dir: r.Dir, Chosen: told.Chosen, Origin: first.Origin}
		if next.founds() {
			next.Joined = 1
		}
		return a.save(next)
	}
	return nil
}

func (a *Agent) card() Card {
	c := Card{Record: a.recordWithIdentity(), Addr: a.o.Self.Addr, Expect: a.o.Expect, Terms: a.o.Terms}
	c.Dead = a.departures
	c.Seedless = a.isSeedless()
	c.Witness = a.o.Self.Priority == raft.Witness
	c.Ordered = a.ordered && !c.settled()
	if a.o.Manual && !c.Ordered {
		c.Expect, c.Awaits = 0, a.o.Expect
	}
	if m := a.member; m != nil {
		conf := &m.Configuration
		c.HasLog, c.Leader = conf.Index > 0, m.Leader.Addr
		// A member that starts from imported data must not ask to join, because an unrelated group might add it. It
		// gets the random ID that tells groups apart only when it first leads, and not every leader compares the
		// initial peers.
		imported := conf.Index > 1 && !conf.Founded()
		c.Running = !imported && !a.leads() && !a.Idle() && !c.Copy
		c.Running, c.Leaving = c.Running && !a.leaving, a.leaving
		c.Misses = a.misses()
	}
	return c
}

func (a *Agent) leads() bool { return a.member != nil && a.member.Leader.ID == a.o.Self.ID }

// Idle reports whether the local member follows a known leader, and so need not contact the seeds to find its group.
func (a *Agent) Idle() bool {
	m := a.member
	return m != nil && m.Leader.ID != "" && !a.leads() && a.listed(a.o.Self)
}

// listed reports whether the member's configuration contains p with the same address.
func (a *Agent) listed(p raft.Peer) bool {
	if a.member == nil {
		return false
	}
	listed, _ := a.member.Configuration.Peer(p.ID)
	return listed.Addr == p.Addr
}

// Begin starts a discovery round. It returns the request to send, and the addresses to send it to. The caller must set
// the request's To field to each recipient's address.
func (a *Agent) Begin(seeds []string) (Card, []string) {
	a.round++
	a.callers = slices.DeleteFunc(a.callers, func(c caller) bool { return a.round-c.round > callerExpiryRounds })
	maps.DeleteFunc(a.leaveRequests, func(_ raft.PeerID, round int) bool { return a.round-round > callerExpiryRounds })
	a.seeds = seeds
	if a.mayBeHeldCopy() {
		a.seeds = nil
	}
	to := a.recipients()
	a.extraAddrs = nil
	c := a.card()
	c.Ballot, c.Proposal = a.attempt.ballot, a.attempt.proposal
	slices.Sort(to)
	return c, slices.Compact(to)
}

// recipients returns the addresses to contact in this discovery round. A leader contacts the seeds that it does not
// hear from, to keep them from bootstrapping a second group. A member without a leader may have been removed, so it
// tries every known address.
func (a *Agent) recipients() []string {
	m, to := a.member, slices.Concat(a.seeds, a.extraAddrs)
	switch {
	case m == nil:
	case a.Idle() && m.NeedsLeader:
		return append(to, m.Leader.Addr)
	case a.Idle() && a.leaving, a.Idle() && a.record.Joined < m.Configuration.Index:
		// Contact only the leader, either to ask to leave or to learn which members were removed; see removal.go.
		return []string{m.Leader.Addr}
	case a.Idle() || (a.leads() && a.round%announceEvery != 0):
		return nil
	case a.leads():
		return slices.DeleteFunc(slices.Clone(a.seeds), a.hears)
	default:
		for _, p := range slices.Concat(m.Configuration.Voters, m.Configuration.Outgoing) {
			if !a.avoids(p) {
				to = append(to, p.Addr)
			}
		}
		if own, member := m.Configuration.Peer(a.o.Self.ID); member && (!a.avoids(own) || len(a.unmoved) > 0) {
			// Also contact this member's own configured address. If another machine with the same ID replies there,
			// this machine runs on a copy of its data directory; see moves.go.
			to = append(to, own.Addr)
		}
	}
	return to
}

// hears reports whether addr belongs to a member from which this leader has heard recently.
func (a *Agent) hears(addr string) bool {
	return slices.ContainsFunc(a.member.Configuration.Members(), func(p raft.Peer) bool {
		return p.Addr == addr && !slices.Contains(a.member.Silent, p.ID)
	})
}

// End finishes a discovery round by processing its replies, which are keyed by the address that was dialed. It reports
// whether the next round should begin immediately.
func (a *Agent) End(replies map[string]Card) (hurry bool, err error) {
	// The first reply decides which group this machine joins. So put the replies from seed addresses first, starting
	// with those that name a leader.
	addrs := slices.Sorted(maps.Keys(replies))
	rank := func(addr string) int {
		if !slices.Contains(a.seeds, addr) {
			return 2
		} else if replies[addr].Leader == "" {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(addrs, func(x, y string) int { return rank(x) - rank(y) })
	for _, addr := range addrs {
		if c := replies[addr]; !a.record.otherGroup(&c.Record) {
			a.noteUnmoved(raft.Peer{ID: c.ID, Addr: addr})
			err = errors.Join(err, a.processReply(&c), a.noteOriginal(addr, &c))
		}
	}
	a.noteMissed(replies)
	err = errors.Join(err, a.noteSeed(replies))
	if err != nil || a.record.settled() {
		a.attempt = attempt{wait: bootstrapWaitRounds}
		return false, err
	}
	return a.advance(replies)
}

func (a *Agent) processReply(c *Card) error {
	a.callNextRound(c.Leader)
	for _, addr := range c.Call {
		a.callNextRound(addr)
	}
	if c.Leader == c.Addr || c.StaysOut {
		a.keptOut = c.StaysOut
	}
	a.omitted = max(a.omitted, c.Omits)
	if err := a.learn(&c.Record); err != nil || !a.record.Exists {
		return err
	}
	told := a.membershipOf(c)
	told.Joined = c.Lists
	return a.saveMembership(told)
}

func (a *Agent) callNextRound(addr string) {
	if addr != "" && len(a.extraAddrs) < maxCallers && !slices.Contains(a.extraAddrs, addr) {
		a.extraAddrs = append(a.extraAddrs, addr)
	}
}

// isSeedOf reports whether the request c was sent to a seed address, by a machine with the same seed list as this one.
// Don't trust the request even then: another deployment may use the same host names.
func (a *Agent) isSeedOf(c *Card) bool {
	return !a.o.Unanimous && c.Terms == a.o.Terms &&
		slices.Contains(a.seeds, c.To)
}

// Answer returns the reply to the authorized discovery request c. The boolean says whether this member was the leader
// when it authorized c. Only then may the sender be added to the group.
func (a *Agent) Answer(c Card, applies bool) (Card, error) {
	own := a.card()
	switch {
	case own.otherGroup(&c.Record):
		return Card{}, fmt.Errorf("%s and %s belong to different groups of the same name: start the "+
			"wrong side with empty directories", c.ID, own.ID)
	case c.ID == own.ID && c.Dir != own.Dir:
		return Card{}, fmt.Errorf("the machines at %s and %s have the same id %s: change one", c.Addr,
			own.Addr, c.ID)
	}
	if c.settled() && a.isSeedOf(&c) {
		if c.Seedless {
			a.seedlessAddr, a.seedlessRound = c.Addr, a.round
		} else {
			a.callNextRound(c.Addr)
		}
		a.attempt = attempt{wait: bootstrapWaitRounds}
	}
	a.noteUnmoved(raft.Peer{ID: c.ID, Addr: c.Addr})
	c.Joined = max(c.Joined, a.record.Added[c.Dir])
	at := slices.IndexFunc(a.callers, func(k caller) bool { return k.ID == c.ID })
	if at >= 0 {
		a.callers[at] = caller{c, a.round, applies}
	} else if len(a.callers) < maxCallers && !a.listed(c.Peer()) {
		a.callers = append(a.callers, caller{c, a.round, applies})
	}
	a.noteLeaving(&c)
	err := a.vote(&c)
	if a.leads() || (a.Idle() && c.ID == a.member.Leader.ID && a.listed(c.Peer())) {
		// Save the additions and removals that the sender reports. Ignore errors, so that it gets a reply even if the
		// disk is full.
		_ = a.saveMembership(a.membershipOf(&c))
	}
	reply := a.card()
	reply.Lists, reply.StaysOut = max(a.listing(c.ID), a.record.Added[c.Dir]), a.staysOut(&c)
	reply.Omits = a.omission(&c)
	for i := range a.callers {
		if other := &a.callers[i].Card; a.shouldMeet(&c, other) {
			reply.Call = append(reply.Call, other.Addr)
		}
	}
	return reply, err
}

// shouldMeet reports whether to tell the first machine to contact the second.
//
// A machine that an operator has asked to bootstrap needs this, because it picks the initial voters from the machines
// that contact it. Two leaderless members also need it, because they may know only each other's old addresses.
func (a *Agent) shouldMeet(c, other *Card) bool {
	if !a.record.settled() {
		return other.Ordered && a.matches(c) && a.matches(other)
	}
	lost := func(c *Card) bool { return c.HasLog && c.Leader == "" && !c.Copy }
	return lost(c) && lost(other) && c.ID != other.ID && !c.otherGroup(&other.Record)
}

// Applicants returns the machines that ask to be added to the group, oldest first.
func (a *Agent) Applicants() (list []raft.Peer) {
	a.dismiss(a.listed)
	for i := range a.callers {
		if c := &a.callers[i]; c.applies && c.Running && !a.staysOut(&c.Card) {
			list = append(list, c.Peer())
		}
	}
	return list
}

// Dismiss removes peers from the queue of machines that ask to join. After a membership change, call [Agent.Observe]
// and then Dismiss. A machine that asks again goes to the back of the queue.
func (a *Agent) Dismiss(peers []raft.Peer) {
	a.dismiss(func(p raft.Peer) bool { return slices.Contains(peers, p) })
}

// dismiss ends the applications of the matching callers, and forgets those callers. But a leader remembers a new member
// until it has recorded the addition, because the commit may come late, and a save may fail.
func (a *Agent) dismiss(matches func(raft.Peer) bool) {
	for i := range a.callers {
		c := &a.callers[i]
		c.applies = c.applies && !matches(c.Peer())
	}
	a.callers = slices.DeleteFunc(a.callers, func(c caller) bool {
		unrecorded := a.leads() && a.listed(c.Peer()) && a.record.Added[c.Dir] < a.member.Configuration.Index
		return matches(c.Peer()) && !unrecorded
	})
}
