package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// boot starts members for the first time: their configuration lists no incarnations.
func boot(t *testing.T, ids ...raft.PeerID) *cluster {
	c := &cluster{t: t}
	c.add(ids...)
	for _, m := range c.members {
		m.empty(ids...)
	}
	return c
}

// empty starts a member with an empty directory and, as Options.Peers, the given ones.
func (m *member) empty(ids ...raft.PeerID) {
	m.wipe()
	first := raft.Configuration{Voters: peersOf(ids...)}
	e, _ := raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration, raft.EncodeConfiguration(first))
	m.stored = []raft.Entry{e}
	m.restart()
}

// only lets messages pass between the given members.
func (c *cluster) only(ids ...raft.PeerID) {
	c.lose = func(m *raft.Message) bool {
		return !slices.Contains(ids, m.From) || !slices.Contains(ids, m.To)
	}
}

// It does so for a while, and lists the voters that came. Others are listed later.
func TestFirstElectionWaitsForEveryVoter(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.only("a", "b")
	c.pass(foundingPatience * testElection)
	for _, m := range c.members {
		require.NotEqual(t, Leader, m.role)
		require.Zero(t, m.term(), "no candidacy begins that can't succeed")
	}
	require.Equal(t, []raft.PeerID{"c"}, c.member("a").Status().Awaited)
	c.pass(4 * testElection)
	c.leader().propose("x")
	c.lose = nil
	c.pass(10 * testElection)
	lead := c.leader()
	conf := lead.Status().Configuration
	require.Empty(t, lead.Status().Awaited)
	for _, m := range c.members {
		require.Equal(t, []string{"x"}, m.commands())
		require.NotZero(t, m.hard.Incarnation)
		require.Equal(t, m.hard.Incarnation, conf.Incarnation(m.id))
	}
	lead.crash()
	c.pass(10 * testElection)
	require.NotEqual(t, lead.id, c.leader().id)
}

// a and b acknowledge what c lacks, b comes back with an empty directory, and a is away. It
// makes no difference whether b is given the first peers.
func TestVoteOfALostLogDoesNotCount(t *testing.T) {
	for _, peers := range [][]raft.PeerID{nil, {"a", "b", "c"}} {
		c := boot(t, "a", "b", "c")
		a := c.elect("a")
		a.propose("x")
		c.settle()
		b, late := c.member("b"), c.member("c")
		c.only("a", "b")
		a.propose("y")
		c.settle()
		require.Equal(t, []string{"x", "y"}, a.commands())
		a.crash()
		if b.wipe(); peers != nil {
			b.empty(peers...)
		}
		c.lose = nil
		c.pass(30 * testElection)
		require.NotEqual(t, Leader, b.role)
		require.NotEqual(t, Leader, late.role)
		require.Equal(t, []raft.PeerID{"b"}, late.Status().NoVote, "c says why there is no leader")
		a.start()
		c.pass(10 * testElection)
		require.Equal(t, a, c.leader(), "only a has everything")
		require.Equal(t, []string{"x", "y"}, b.commands())
		require.Equal(t, b.incarnation(), a.configuration().Incarnation("b"), "b has its vote back")
		require.Empty(t, a.Status().NoVote)
		late.crash()
		a.propose("z")
		c.settle()
		require.Equal(t, []string{"x", "y", "z"}, a.commands(), "and its vote counts")
	}
}

// a and b acknowledge what c lacks. While a leads, somebody puts back an older copy of b's
// directory, which has forgotten that. a notices, and then b has no vote, although a is gone.
func TestVoteOfAnOlderCopyDoesNotCount(t *testing.T) {
	for _, crash := range []bool{false, true} {
		c := boot(t, "a", "b", "c")
		a := c.elect("a")
		a.propose("x")
		c.settle()
		b, late := c.member("b"), c.member("c")
		older, hard := slices.Clone(b.stored), b.hard
		c.only("a", "b")
		a.propose("y")
		c.settle()
		b.crash()
		b.stored, b.hard = older, hard
		b.start()
		if crash { // it loses the new number once
			for b.incarnation() == hard.Incarnation {
				b.hold = true
				c.pass(testHeartbeat)
			}
			b.hold = false
			b.restart()
			require.Equal(t, hard.Incarnation, b.incarnation())
		}
		c.pass(testElection)
		require.NotEqual(t, hard.Incarnation, b.hard.Incarnation)
		a.crash()
		c.lose = nil
		c.pass(30 * testElection)
		require.NotEqual(t, Leader, b.role)
		require.NotEqual(t, Leader, late.role)
		a.start()
		c.pass(10 * testElection)
		require.Equal(t, a, c.leader(), "only a has everything")
		require.Equal(t, []string{"x", "y"}, late.commands())
		require.Equal(t, b.incarnation(), a.configuration().Incarnation("b"), "b has its vote back")
	}
}

// It began the group alone, is a learner now, and its disk is replaced. The first configuration
// that it gets names no other voter, whom it could ask who leads the group today.
func TestFormerOnlyVoterFollowsANewLeader(t *testing.T) {
	c := newCluster(t, "a")
	a, b := c.elect("a"), c.add("b")
	a.must(edit(message.EditAdd, "b"), edit(message.EditDemote, "a"))
	c.elect("b").propose("x")
	c.settle()
	c.lose = func(m *raft.Message) bool { // a gets only the first entry
		e, ok := m.Body.(*message.AppendEntries)
		if ok && len(e.Entries) > 0 {
			first := *e
			first.Entries = e.Entries[:1]
			m.Body = &first
		}
		return ok && e.Prev.Index > 0 && len(e.Entries) > 0
	}
	a.wipe()
	c.pass(testElection)
	require.Equal(t, raft.LogID{Index: 1}, a.tail.Last())
	term := b.term()
	b.restart()
	c.elect("b")
	c.lose = nil
	c.pass(testElection)
	require.Greater(t, a.term(), term)
	require.Equal(t, []string{"x"}, a.commands())
}

// It counts neither for entries nor for reads until the new directory is listed. The
// configuration in between lists none for b.
func TestAcknowledgementOfALostLogDoesNotCount(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	c.pass(2 * testHeartbeat)
	b := c.member("b")
	require.Empty(t, a.Status().NoVote)
	b.restart()
	c.pass(10 * testHeartbeat)
	require.Empty(t, a.Status().NoVote, "a restarted member has its log")

	before := *a.configuration()
	b.wipe()
	c.only("a", "b")
	c.pass(2 * testHeartbeat)
	require.Equal(t, []raft.PeerID{"b"}, a.Status().NoVote)
	require.True(t, a.Status().Peers[0].NoVote)
	require.False(t, a.Status().Peers[1].NoVote)
	a.propose("y")
	a.Read(c.now, 7)
	c.settle()
	require.Equal(t, a.tail.Last().Index, a.peer("b").Match, "b has everything")
	require.Equal(t, []string{"x"}, a.commands())
	require.Empty(t, a.reads)

	c.lose = nil
	c.pass(3 * testElection)
	require.Equal(t, []string{"x", "y"}, c.leader().commands())
	a = c.leader()
	without := a.tail.ConfigurationAt(a.configuration().Index - 1)
	require.Zero(t, without.Incarnation("b"), "b is taken off the list before it is listed again")
	require.NotEqual(t, before.Incarnation("b"), a.configuration().Incarnation("b"))
	require.Equal(t, b.incarnation(), a.configuration().Incarnation("b"))
	require.Empty(t, a.Status().NoVote)
}

// Nothing is lost.
func TestAllDirectoriesAreReplacedInTurn(t *testing.T) {
	c := boot(t, "a", "b", "c", "d", "e")
	c.elect("a").propose("x")
	c.settle()
	for _, two := range [][]raft.PeerID{{"a", "b"}, {"c", "d"}, {"e", "a"}} {
		c.member(two[0]).wipe()
		c.member(two[1]).wipe()
		c.pass(10 * testElection)
		conf := c.leader().configuration()
		for _, m := range c.members {
			require.Equal(t, m.incarnation(), conf.Incarnation(m.id), m.id)
			require.Equal(t, []string{"x"}, m.commands(), m.id)
		}
	}
}

// Both answer in turn until an operator notices. Only the one whose directory is listed counts,
// and the list does not change back and forth.
func TestTwoProcessesWithOneID(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	conf, twice := a.configuration().Clone(), true
	c.lose = func(m *raft.Message) bool {
		if r, ok := m.Body.(*message.HeartbeatReply); ok && m.From == "b" && twice {
			other := *r
			other.Incarnation = 5
			twice = false
			a.Receive(c.now, raft.Message{Cluster: m.Cluster, Group: m.Group, From: m.From, To: m.To,
				Term: m.Term, Body: &other})
			a.pump()
		}
		return false
	}
	for range 50 {
		twice = true
		c.pass(testHeartbeat)
	}
	require.Equal(t, conf, *a.configuration())
	a.propose("x")
	c.pass(3 * testHeartbeat)
	require.Equal(t, []string{"x"}, a.commands())
}

// Joining voters are listed, removed ones no longer are, and learners never are.
func TestChangesUpdateTheIncarnations(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.add("d", "e")
	a.must(edit(message.EditAdd, "d"), edit(message.EditAddLearner, "e"),
		edit(message.EditRemove, "c"))
	conf := a.configuration()
	require.Equal(t, c.member("d").incarnation(), conf.Incarnation("d"))
	require.Len(t, conf.Incarnations, 3, "a, b and d")
	a.must(edit(message.EditPromote, "e"), edit(message.EditDemote, "d"))
	conf = a.configuration()
	require.Equal(t, c.member("e").incarnation(), conf.Incarnation("e"))
	require.Zero(t, conf.Incarnation("d"))
}

// A voter whose vote does not count can't win.
func TestNoTransferToALostLog(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	c.settle()
	c.member("b").wipe()
	c.pass(2 * testHeartbeat)
	require.ErrorIs(t, a.hand("b").Err, raft.ErrNotElectable)
}

// A candidate that was given a vote may have led the term, and come back with an empty
// directory. Its log is as long as all others, so nothing else would keep it from leading the
// same term again.
func TestFirstVoteIsNotRepeated(t *testing.T) {
	c := boot(t, "a", "b", "c")
	b := c.member("b")
	ask := func(last raft.LogID) bool {
		c.inFlight = nil
		b.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "a", To: "b", Term: 1,
			Body: &message.RequestVote{Last: last}})
		b.pump()
		return len(c.inFlight) == 1 && c.inFlight[0].Body.(*message.RequestVoteReply).Granted
	}
	require.True(t, ask(raft.LogID{Index: 1}))
	require.False(t, ask(raft.LogID{Index: 1}))
}

// Its options name the present members, but the group began with others. It is brought up to
// date all the same, but not by a message from an old leader.
func TestReplacedMemberMayNameOtherPeers(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	first := message.WithOrigin(peers("a", "b", "c"))
	for _, m := range c.members {
		m.startedWith(first)
	}
	a, b := c.elect("a"), c.member("b")
	a.propose("x")
	c.settle()
	b.wipe()
	conf := message.WithOrigin(peers("a", "b", "c", "d"))
	e, _ := raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration, raft.EncodeConfiguration(conf))
	b.stored, b.hard.Term = []raft.Entry{e}, 1
	b.restart()
	heartbeat := raft.Message{Cluster: "test", Group: "g", From: "a", To: "b",
		Body: &message.Heartbeat{Round: 1, Origin: first.Origin}}
	b.Receive(c.now, heartbeat)
	require.Equal(t, raft.LogID{Index: 1}, b.Status().Last, "a message of term 0 is ignored")
	c.pass(10 * testElection)
	require.Equal(t, []string{"x"}, b.commands())
	require.Equal(t, b.incarnation(), c.leader().configuration().Incarnation("b"))
}

// Both disks are replaced, and b has moved. The members get the list with its new address, so for a
// they come from another group.
func TestReplacedDisksWithAnotherListFoundNoGroup(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	for _, m := range c.members {
		m.startedWith(peers("a", "b", "c"))
	}
	a := c.elect("a")
	c.settle()
	a.crash()
	c.member("b").addr = "b:2"
	today := peers("a", "b", "c")
	today.Voters[1].Addr = "b:2"
	first := raft.EncodeConfiguration(message.WithOrigin(today))
	for _, id := range []raft.PeerID{"b", "c"} {
		m := c.member(id)
		m.wipe()
		e, _ := raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration, first)
		m.stored = []raft.Entry{e}
		m.restart()
	}
	a.start()
	for range 100 {
		c.pass(testHeartbeat)
		for _, id := range []raft.PeerID{"b", "c"} {
			require.NotEqual(t, Leader, c.member(id).role, "a has the data of the group, and objects")
		}
	}
	require.Contains(t, a.Status().MismatchedPeers, raft.PeerID("b"))
}
