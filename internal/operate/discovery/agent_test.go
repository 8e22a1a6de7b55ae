package discovery

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func agent(t *testing.T, r Record, saving error) *Agent {
	a, err := New(Options{
		Self: raft.Peer{ID: "a", Addr: "a:1"}, Expect: 1, Save: func(Record) error { return saving },
	}, r)
	require.NoError(t, err)
	return a
}

func TestOnlyTheChosenDataDirectoryBootstraps(t *testing.T) {
	for dir, want := range map[uint64][]raft.Peer{1: {{ID: "a", Addr: "a:1"}}, 3: nil} {
		a := agent(t, Record{ID: "a", Dir: dir, Chosen: []Founder{{"a", "a:1", 1, false}}}, nil)
		peers, ok := a.Settled()
		require.True(t, ok)
		require.Equal(t, want, peers)
	}
}

func TestNoPromiseUnlessItIsPersisted(t *testing.T) {
	full := errors.New("disk full")
	a := agent(t, Record{ID: "a"}, full)
	reply, err := a.Answer(Card{Record: Record{ID: "b"}, Expect: 1, Ballot: Ballot{N: 1}}, false)
	require.ErrorIs(t, err, full)
	require.Zero(t, reply.Promised)
}

func TestRefusesDuplicateIDsAndMembersOfOtherGroups(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1}, nil)
	require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Life: 4}, Commit: 2}))
	_, err := a.Answer(Card{Record: Record{ID: "a", Dir: 3}, Addr: "x:1", Running: true}, true)
	require.ErrorContains(t, err, "the same id")
	_, err = a.Answer(Card{Record: Record{ID: "b", Life: 8}, Addr: "b:1", Running: true}, true)
	require.ErrorContains(t, err, "different groups")
	require.Empty(t, a.Applicants())
}

func TestCardHasTheLifeAfterARestart(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1}, nil)
	require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Life: 4}}))
	require.Zero(t, a.card().Life, "it may be tentative")
	require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Life: 4}, Commit: 2}))
	a = agent(t, a.record, nil)
	require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Life: 4}}))
	require.EqualValues(t, 4, a.card().Life)
}

// Leaders of eccae5fb add whoever is running and names no other life.
func TestImportedMemberDoesNotAskToJoin(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1}, nil)
	m := Member{Configuration: raft.Configuration{Index: 7, Voters: []raft.Peer{a.o.Self}}}
	require.NoError(t, a.Observe(m))
	require.False(t, a.card().Running)
	m.Configuration.Incarnations, m.Leader = []raft.Incarnation{{ID: "a", Number: 2}}, a.o.Self
	require.NoError(t, a.Observe(m))
	require.False(t, a.card().Running, "it leads, and has committed nothing yet")
}

func TestOnlyACallerWithTheSameSeedsIsCalledBack(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*Agent, *Card)
		want  []string
	}{
		"the same seeds":      {func(*Agent, *Card) {}, []string{"a:1", "x:1"}},
		"other seeds":         {func(_ *Agent, c *Card) { c.Terms++ }, []string{"a:1"}},
		"it dialed no seed":   {func(_ *Agent, c *Card) { c.To = "10.0.0.1:1" }, []string{"a:1"}},
		"seeds are of a name": {func(a *Agent, _ *Card) { a.o.Unanimous = true }, []string{"a:1"}},
	} {
		a := agent(t, Record{ID: "a", Dir: 1}, nil)
		a.Begin([]string{"a:1"})
		caller := Card{
			Record: Record{ID: "x", Exists: true}, Addr: "x:1", Leader: "x:1", To: "a:1", Expect: 1,
		}
		c.spoil(a, &caller)
		_, err := a.Answer(caller, false)
		require.NoError(t, err)
		require.False(t, a.record.settled(), name)
		require.Len(t, a.founders(), 1, name)
		_, to := a.Begin([]string{"a:1"})
		require.Equal(t, c.want, to, name)
	}
}

func TestSeedsTakePrecedenceOverOtherMachines(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1}, nil)
	a.Begin([]string{"s:1", "t:1"})
	_, err := a.End(map[string]Card{
		"b:1": {Record: Record{Exists: true, Origin: 1}, Leader: "b:1"},
		"s:1": {Record: Record{Exists: true, Origin: 2}},
		"t:1": {Record: Record{Exists: true, Origin: 3}, Leader: "l:1"},
	})
	require.NoError(t, err)
	require.EqualValues(t, 3, a.record.Origin)
	require.Equal(t, []string{"l:1"}, a.extraAddrs)
}

// stored is a record as it is on disks. Never edit it.
const stored = `JRJ1 c292ff93 {"id":"a","dir":1,"promised":{"n":3,"dir":5},` +
	`"accepted":{"n":2,"dir":1},"value":[{"id":"a","addr":"a:1","dir":1}],` +
	`"chosen":[{"id":"a","addr":"a:1","dir":1}],"exists":true}`

func TestStoredRecord(t *testing.T) {
	founders := []Founder{{"a", "a:1", 1, false}}
	got, err := Decode[Record]([]byte(stored))
	require.NoError(t, err)
	require.Equal(t, Record{
		ID: "a", Dir: 1, Promised: Ballot{3, 5}, Accepted: Ballot{2, 1}, Value: founders,
		Chosen: founders, Exists: true,
	}, got)
	_, err = Decode[Record]([]byte("JRJ3" + stored[4:]))
	require.ErrorIs(t, err, raft.ErrFormat)
	for i := range stored {
		b := []byte(stored)
		b[i] ^= 1
		for _, damaged := range [][]byte{b, b[:i]} {
			_, err = Decode[Record](damaged)
			require.ErrorIs(t, err, raft.ErrCorrupt)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"addr":"a:1",`+stored[headBytes+1:]), false)
	f.Add([]byte(`{"addr":"a:1","witness":true,`+stored[headBytes+1:]), true)
	f.Fuzz(func(t *testing.T, body []byte, hasWitness bool) {
		c, err := Decode[Card](append(head(body, hasWitness), body...))
		if err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			return
		}
		a := agent(t, Record{ID: "a", Dir: 1}, nil)
		_, _ = a.Answer(c, true)
		_, _ = a.End(map[string]Card{"b:1": c})
		_, err = Decode[Record](Encode(a.record))
		require.NoError(t, err, "no card makes an agent store what it can't read")
	})
}

func TestLargestCardFitsIntoARequest(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1, Exists: true}, nil)
	for i := range raft.Index(2 * maxDepartures) {
		id := raft.PeerID(fmt.Sprintf("%0*d", raft.MaxIDBytes, i))
		require.NoError(t, a.NoteDead([]raft.Peer{{ID: id}}, 1<<62+i))
		require.NoError(t, a.saveMembership(Record{Added: map[uint64]raft.Index{1<<63 + uint64(i): 1<<62 + i}}))
	}
	require.Len(t, a.record.Added, maxAdditions)
	require.Contains(t, a.record.Added, uint64(1<<63+2*maxDepartures-1), "the newest addition")
	require.Len(t, a.record.Dead, maxDepartures)
	require.Equal(t, raft.Index(1<<62+maxDepartures), a.record.Dead[maxDepartures-1].Index)
	require.Less(t, len(Encode(a.card())), 32<<10, "half of transport.MaxRequestBytes")
}

func TestMemberThatIsRemovedAtOnceStaysOut(t *testing.T) {
	a, boss := agent(t, Record{ID: "a", Dir: 1, Exists: true}, nil), raft.Peer{ID: "b", Addr: "b:1"}
	m := Member{Commit: 4, Leader: boss, Configuration: raft.Configuration{
		Index: 4, Voters: []raft.Peer{boss}, Learners: []raft.Peer{a.o.Self},
		Incarnations: []raft.Incarnation{{ID: "b", Number: 2}},
	}}
	require.NoError(t, a.Observe(m))
	require.False(t, a.card().Running, "it does not apply while it takes itself for a member")
	m.Configuration.Index, m.Configuration.Learners, m.Commit, m.Removed = 5, nil, 5, true
	require.NoError(t, a.Observe(m))

	leader, err := New(Options{Self: boss, Save: func(Record) error { return nil }}, Record{})
	require.NoError(t, err)
	m.Removed = false
	require.NoError(t, leader.Observe(m))
	reply, err := leader.Answer(a.card(), true)
	require.NoError(t, err)
	require.True(t, reply.StaysOut)
	require.Empty(t, leader.Applicants())
}

// The new member stops before it hears that it was added. Another leader removes it at an operator's request.
func TestMemberThatMissedItsAdditionStaysOut(t *testing.T) {
	first, next, late := raft.Peer{ID: "b", Addr: "b:1"}, raft.Peer{ID: "c", Addr: "c:1"}, raft.Peer{ID: "a", Addr: "a:1"}
	start := func(self raft.Peer, r Record) *Agent {
		a, err := New(Options{Self: self, Save: func(Record) error { return nil }}, r)
		require.NoError(t, err)
		return a
	}
	observe := func(a *Agent, leader raft.Peer, index, commit raft.Index, learners ...raft.Peer) {
		require.NoError(t, a.Observe(Member{Leader: leader, Commit: commit, Configuration: raft.Configuration{
			Index: index, Voters: []raft.Peer{first, next}, Learners: learners,
		}}))
	}
	applies := func(leader *Agent, dir uint64) bool {
		reply, err := leader.Answer(Card{Record: Record{ID: late.ID, Dir: dir}, Addr: late.Addr, Running: true}, true)
		require.NoError(t, err)
		require.Equal(t, reply.StaysOut, len(leader.Applicants()) == 0)
		return !reply.StaysOut
	}
	for name, committed := range map[string]raft.Index{"committed": 5, "lost": 4} {
		leader, follower := start(first, Record{ID: "b", Exists: true}), start(next, Record{ID: "c", Exists: true})
		observe(leader, first, 4, 4)
		require.True(t, applies(leader, 7))
		observe(leader, first, 5, committed, late)
		observe(follower, first, 5, committed, late)
		request, to := follower.Begin(nil)
		require.Equal(t, []string{first.Addr}, to)
		reply, err := leader.Answer(request, false)
		require.NoError(t, err)
		_, err = follower.End(map[string]Card{first.Addr: reply})
		require.NoError(t, err)

		saved, err := Decode[Record](Encode(follower.record))
		require.NoError(t, err)
		successor := start(next, saved)
		observe(successor, next, 9, 9)
		require.Equal(t, name == "lost", applies(successor, 7), "the addition was %s", name)
		require.True(t, applies(successor, 8), "a machine with an empty directory is new")
	}
}

func TestLeaderRecordsAnAdditionAsSoonAsItCan(t *testing.T) {
	boss, late := raft.Peer{ID: "b", Addr: "b:1"}, raft.Peer{ID: "a", Addr: "a:1"}
	card := Card{Record: Record{ID: late.ID, Dir: 7}, Addr: late.Addr, Running: true}
	for name, first := range map[string]struct {
		commit raft.Index
		save   error
	}{"a late commit": {4, nil}, "a failed save": {5, errors.New("the disk is full")}} {
		var failure error
		leader, err := New(Options{Self: boss, Save: func(Record) error { return failure }}, Record{ID: "b", Exists: true})
		require.NoError(t, err)
		observe := func(index, commit raft.Index, learners ...raft.Peer) {
			conf := raft.Configuration{Index: index, Voters: []raft.Peer{boss}, Learners: learners}
			require.ErrorIs(t, leader.Observe(Member{Leader: boss, Commit: commit, Configuration: conf}), failure)
		}
		observe(4, 4)
		_, err = leader.Answer(card, true)
		require.NoError(t, err)
		failure = first.save
		observe(5, first.commit, late)
		leader.Dismiss([]raft.Peer{late})
		require.Empty(t, leader.Applicants(), name)

		failure = nil
		observe(5, 5, late)
		require.Empty(t, leader.Applicants(), name)
		require.Empty(t, leader.callers, name)
		observe(9, 9)
		reply, err := leader.Answer(card, true)
		require.NoError(t, err)
		require.True(t, reply.StaysOut, name)
	}
}

func TestEncodingsWithAWitnessHaveVersion2(t *testing.T) {
	founders := []Founder{{"a", "a:1", 1, false}, {"b", "b:1", 1, false}, {"w", "w:1", 1, true}}
	plain := Card{Record: Record{ID: "a"}, Addr: "a:1", Proposal: founders[:2]}
	require.Equal(t, "JRJ1", string(Encode(plain)[:4]))
	for name, change := range map[string]func(*Card){
		"the sender": func(c *Card) { c.Witness = true },
		"a proposal": func(c *Card) { c.Proposal = founders },
		"accepted":   func(c *Card) { c.Value = founders },
		"chosen":     func(c *Card) { c.Chosen = founders },
	} {
		c := plain
		change(&c)
		b := Encode(c)
		require.Equal(t, "JRJ2", string(b[:4]), name)
		got, err := Decode[Card](b)
		require.NoError(t, err, name)
		require.Equal(t, c, got, name)
		b[3] = '1'
		_, err = Decode[Card](b)
		require.ErrorIs(t, err, raft.ErrCorrupt, name)
	}
}

func TestLeavingMemberTrustsOnlyACommittedRemoval(t *testing.T) {
	a, boss := agent(t, Record{ID: "a", Dir: 1, Exists: true}, nil), raft.Peer{ID: "b", Addr: "b:1"}
	conf := raft.Configuration{Index: 4, Voters: []raft.Peer{boss}, Learners: []raft.Peer{a.o.Self}}
	require.NoError(t, a.Observe(Member{Configuration: conf, Commit: 4}))
	a.Leave()
	leader, err := New(Options{Self: boss, Save: func(Record) error { return nil }}, Record{})
	require.NoError(t, err)
	left := func(index, commit raft.Index, learners ...raft.Peer) bool {
		conf.Index, conf.Learners = index, learners
		require.NoError(t, leader.Observe(Member{Configuration: conf, Commit: commit, Leader: boss}))
		reply, err := leader.Answer(a.card(), false)
		require.NoError(t, err)
		require.NoError(t, a.processReply(&reply))
		return a.Left()
	}
	require.False(t, left(2, 3), "the leader is from before the member joined")
	require.False(t, left(4, 5, a.o.Self), "the member is still listed")
	require.False(t, left(6, 5), "the removal is not committed")
	require.True(t, left(6, 6))
}

func TestDepartureIsStoredWhereverRoomAppears(t *testing.T) {
	boss, other, dead := raft.Peer{ID: "a", Addr: "a:1"}, raft.Peer{ID: "b", Addr: "b:1"}, raft.Peer{ID: "c", Addr: "c:1"}
	full := errors.New("the disk is full")
	failures, disks := map[raft.PeerID]error{}, map[raft.PeerID]Record{}
	start := func(self raft.Peer) *Agent {
		a, err := New(Options{Self: self, Save: func(r Record) error {
			if failures[self.ID] == nil {
				disks[self.ID] = r
			}
			return failures[self.ID]
		}}, disks[self.ID])
		require.NoError(t, err)
		return a
	}
	mayRejoin := func(leader *Agent) bool {
		reply, err := leader.Answer(Card{Record: Record{ID: dead.ID, Joined: 1}, Addr: dead.Addr, Running: true}, true)
		require.NoError(t, err)
		return !reply.StaysOut
	}
	before := Member{Leader: boss, Commit: 4, Configuration: raft.Configuration{Index: 4, Voters: []raft.Peer{boss, other, dead}}}
	after := Member{Leader: boss, Commit: 6, Configuration: raft.Configuration{Index: 6, Voters: []raft.Peer{boss, other}}}
	leader, follower := start(boss), start(other)
	require.NoError(t, errors.Join(leader.Observe(before), follower.Observe(before)))

	failures["a"], failures["b"] = full, full
	require.ErrorIs(t, leader.NoteDead([]raft.Peer{dead}, 4), full)
	card, _ := leader.AnnounceDead([]raft.Peer{dead})
	_, err := follower.Answer(card, false)
	require.NoError(t, err)
	require.ErrorIs(t, leader.Observe(after), full)
	require.True(t, mayRejoin(leader), "the leader has the record in memory")

	failures["b"] = nil
	require.NoError(t, follower.Observe(after))
	successor := start(other)
	after.Leader = other
	require.NoError(t, successor.Observe(after))
	require.True(t, mayRejoin(successor), "the follower has stored the record")
}

// The former members of a recovered group may return, and refuse the survivor, which they have removed.
func TestRefusalIsForgottenWhileTheMemberIsInItsGroup(t *testing.T) {
	voters := []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}}
	for _, leader := range voters {
		a := agent(t, Record{ID: "a", Dir: 1, Exists: true}, nil)
		leaderless := Member{Configuration: raft.Configuration{Index: 5, Voters: voters}, Commit: 5}
		led := leaderless
		led.Leader = leader
		require.NoError(t, a.Observe(leaderless))
		require.NoError(t, a.processReply(&Card{StaysOut: true}))
		require.NoError(t, a.Observe(leaderless))
		require.Contains(t, a.Waiting(), "was removed")

		require.NoError(t, a.Observe(led))
		require.NoError(t, a.Observe(leaderless))

		require.NotContains(t, a.Waiting(), "was removed")
	}
}

func TestGroupIsSeedlessUntilASeedBelongsToIt(t *testing.T) {
	own := Record{ID: "b", Exists: true, Origin: 7, Seedless: true}
	for name, c := range map[string]struct {
		seed       string
		replies    map[string]Card
		isSeedless bool
	}{
		"no seed answers":            {"s:1", nil, true},
		"the seed is empty":          {"s:1", map[string]Card{"s:1": {Record: Record{ID: "s"}}}, true},
		"the seed has another group": {"s:1", map[string]Card{"s:1": {Record: Record{ID: "s", Exists: true, Origin: 8}}}, true},
		"a member knows no seed":     {"s:1", map[string]Card{"b:1": {Record: own}}, true},
		"a member knows a seed":      {"s:1", map[string]Card{"b:1": {Record: Record{ID: "b", Exists: true, Origin: 7}}}, false},
		"a member is a seed":         {"b:1", nil, false},
		"the seed is an alias":       {"s:1", map[string]Card{"s:1": {Record: own}}, false},
	} {
		a := agent(t, Record{ID: "a", Dir: 1}, nil)
		voters := []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}}
		require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Index: 5, Origin: 7, Voters: voters}}))
		a.Begin([]string{c.seed})
		_, err := a.End(c.replies)
		require.NoError(t, err)
		card, _ := a.Begin(nil)
		require.Equal(t, c.isSeedless, card.Seedless, name)
	}
}

func TestSeedBootstrapsOnlyOnceASeedlessGroupIsSilent(t *testing.T) {
	a := agent(t, Record{ID: "a", Dir: 1}, nil)
	round := func() (settled bool) {
		card, to := a.Begin([]string{"a:1"})
		require.Equal(t, []string{"a:1"}, to, "the seed must not call that group back")
		reply, err := a.Answer(card, false)
		require.NoError(t, err)
		_, err = a.End(map[string]Card{"a:1": reply})
		require.NoError(t, err)
		_, settled = a.Settled()
		return settled
	}
	round()
	_, err := a.Answer(Card{Record: Record{ID: "x", Exists: true, Seedless: true}, Addr: "x:1", To: "a:1"}, false)
	require.NoError(t, err)
	for range callerExpiryRounds {
		require.False(t, round())
		require.Contains(t, a.Waiting(), "the group at x:1")
	}
	for range 2 * bootstrapWaitRounds {
		round()
	}
	require.True(t, round())
}

func TestHeldMemberContactsSeedsOnlyIfItIsOne(t *testing.T) {
	voters := raft.Configuration{Index: 5, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}}}
	contacts := func(m Member, seeds ...string) (*Agent, []string) {
		a := agent(t, Record{ID: "a", Dir: 1}, nil)
		require.NoError(t, a.Observe(m))
		_, to := a.Begin(seeds)
		return a, to
	}
	_, to := contacts(Member{Configuration: voters}, "s:1")
	require.Contains(t, to, "s:1")
	_, to = contacts(Member{Configuration: voters, Held: true}, "s:1", "a:1")
	require.Contains(t, to, "s:1")

	a, to := contacts(Member{Configuration: voters, Held: true}, "s:1")
	require.Equal(t, []string{"a:1", "b:1"}, to)
	require.Contains(t, a.Waiting(), "add its address to its seeds")
}

func TestOtherSeedsMakeAGroupSeedlessAgain(t *testing.T) {
	var saved Record
	// isSeedless restarts a group of one, and returns what it says in its first two rounds.
	isSeedless := func(terms uint32, seeds ...string) (rounds [2]bool) {
		self := raft.Peer{ID: "a", Addr: "a:1"}
		a, err := New(Options{Self: self, Terms: terms, Save: func(r Record) error { saved = r; return nil }}, saved)
		require.NoError(t, err)
		require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Index: 5, Voters: []raft.Peer{self}}}))
		for i := range rounds {
			card, _ := a.Begin(seeds)
			rounds[i] = card.Seedless
			_, err = a.End(nil)
			require.NoError(t, err)
		}
		return rounds
	}
	require.Zero(t, isSeedless(1, "a:1"))
	require.Equal(t, [2]bool{true, true}, isSeedless(2, "s:1"))
	require.Zero(t, isSeedless(3, "a:1", "s:1"))

	saved.SeedTerms = 0 // as release 15 writes it
	require.Zero(t, isSeedless(2, "s:1"))
}

// The manual holds the real group while it undoes a mistake. Its seeds may be aliases, and its members may move meanwhile.
func TestHeldMemberContactsSeedsThatHaveBeenInItsGroup(t *testing.T) {
	self := raft.Peer{ID: "a", Addr: "a:1"}
	for name, c := range map[string]struct {
		terms uint32
		calls bool
	}{"the same seeds": {1, true}, "other seeds": {2, false}, "a record of release 15": {0, false}} {
		a, err := New(Options{Self: self, Terms: 1, Save: func(Record) error { return nil }},
			Record{ID: "a", Dir: 1, Exists: true, SeedTerms: c.terms})
		require.NoError(t, err)
		require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Index: 5, Voters: []raft.Peer{self}}, Held: true}))
		_, to := a.Begin([]string{"s:1"})
		require.Equal(t, c.calls, slices.Contains(to, "s:1"), name)
	}
}

// A record of release 15 does not show an import, so the card of a copy with such a record is not seedless. A member without a
// leader gets that card from its peers, and from itself.
func TestRecordOfRelease15DoesNotProveThatASeedWasAMember(t *testing.T) {
	voters := []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}}
	start := func(self raft.Peer, r Record) *Agent {
		r.ID, r.Dir, r.Exists = self.ID, 1, true
		a, err := New(Options{Self: self, Terms: 1, Save: func(Record) error { return nil }}, r)
		require.NoError(t, err)
		require.NoError(t, a.Observe(Member{Configuration: raft.Configuration{Index: 5, Voters: voters}, Held: true}))
		return a
	}
	for name, c := range map[string]struct {
		own, peer Record
		calls     bool
	}{
		"both records are of release 15":     {},
		"the peer's record is of release 15": {own: Record{Seedless: true, SeedTerms: 1}},
		"the peer has known a seed":          {peer: Record{SeedTerms: 1}, calls: true},
	} {
		t.Run(name, func(t *testing.T) {
			a := start(voters[0], c.own)
			members := map[string]*Agent{"a:1": a, "b:1": start(voters[1], c.peer)}

			card, to := a.Begin([]string{"s:1"})
			require.Equal(t, []string{"a:1", "b:1"}, to)
			replies := map[string]Card{}
			for _, addr := range to {
				card.To = addr
				reply, err := members[addr].Answer(card, false)
				require.NoError(t, err)
				replies[addr] = reply
			}
			_, err := a.End(replies)
			require.NoError(t, err)

			_, to = a.Begin([]string{"s:1"})
			require.Equal(t, c.calls, slices.Contains(to, "s:1"))
		})
	}
}
