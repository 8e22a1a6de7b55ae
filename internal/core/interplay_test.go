package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// foundingPatience is how many election timeouts the first election must wait for every voter.
const foundingPatience = 4

// a and b began the group without c, b has lost its log, and c starts for the first time. Only
// a's refusal keeps b and c from beginning another group. So a must have time to repeat it after
// a restart, however long ago b and c were started.
func TestNoSecondGroupWhileTheOnlyLogRestarts(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.only("a", "b")
	c.pass(2 * foundingPatience * testElection)
	a, b, late := c.member("a"), c.member("b"), c.member("c")
	c.leader().propose("x")
	c.pass(testElection)
	require.Equal(t, []string{"x"}, a.commands())
	b.empty("a", "b", "c")
	a.restart() // as the leader it would bring the others up to date
	c.lose = nil
	for range 5 {
		c.pass(30 * testElection)
		a.crash()
		c.pass((foundingPatience - 1) * testElection)
		a.start()
	}
	c.pass(30 * testElection)
	require.NotEqual(t, Leader, b.role)
	require.NotEqual(t, Leader, late.role)
	require.Equal(t, raft.Index(1), b.Status().Last.Index, "nothing was overwritten")
	require.Equal(t, raft.Index(1), late.Status().Last.Index)
}

// The time that the others have to object does not pass while a voter reaches nobody.
func TestIsolatedVoterStillWaitsForObjections(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.only()
	c.pass(30 * testElection)
	c.only("b", "c")
	c.pass((foundingPatience - 1) * testElection)
	for _, m := range c.members {
		require.NotEqual(t, Leader, m.role)
	}
	c.pass((foundingPatience + 4) * testElection)
	c.leader()
}

// A voter that can't write does not answer, and that is not a refusal.
func TestHungDiskDoesNotPreventTheFirstElection(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.member("c").hold = true
	c.pass(40 * testElection)
	c.leader().propose("x")
	c.settle()
	require.Equal(t, []string{"x"}, c.leader().commands())
}

// The member with the damaged snapshot has one entry more than the other voter, which needs its
// vote.
func TestDamagedSnapshotDoesNotPreventElections(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	b := c.elect("b")
	a := c.member("a")
	b.propose("one")
	c.pass(3 * testHeartbeat)
	b.save()
	c.member("c").crash()
	c.lose = func(m *raft.Message) bool { return true }
	b.propose("two")
	c.settle()
	b.crash()
	b.loseSnapshot()
	c.lose = nil
	c.pass(60 * testElection)
	require.Equal(t, Leader, a.role)
	a.propose("three")
	c.pass(testElection)
	require.Equal(t, []string{"one", "two", "three"}, a.commands())
}

// It can't offer a snapshot to a follower that needs what its log lacks. It leads all the same,
// takes no commands, and hands over to the member that has everything.
func TestLeaderWithDamagedSnapshotHandsOver(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	b := c.elect("b")
	c.settle()
	a, full := c.member("a"), c.member("c")
	a.crash()
	for range 100 {
		b.propose("x")
		c.settle()
	}
	c.pass(3 * testHeartbeat)
	b.save()
	full.crash()
	b.crash()
	b.loseSnapshot()
	a.start()
	c.pass(20 * testElection)
	require.Equal(t, Leader, b.role)
	b.refused(t, raft.ErrTransferring)
	require.Empty(t, a.commands())
	full.start()
	c.pass(20 * testElection)
	require.Equal(t, Leader, full.role)
	full.propose("y")
	c.pass(testElection)
	require.Len(t, full.commands(), 101)
}

// A member may lead from an old copy of its directory, by the configuration before the one that
// lists the new directory.
func TestLeaderIsTakenOffTheListFirst(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	b := c.member("b")
	b.crash()
	b.hard.Incarnation = 77
	b.start()
	require.Zero(t, b.nextIncarnation("b"), "it is taken off the list first")
}

// c has no room, and b has lost its log. Commands that only a and b could take would keep b from
// getting its vote back, because the configuration that lists b comes after them.
func TestVoteReturnsDespiteAFullDisk(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.member("c").fillDisk()
	c.pass(testElection)
	c.member("b").wipe()
	c.pass(2 * testHeartbeat)
	for range 20 {
		c.pass(testHeartbeat)
		a.propose("x")
	}
	c.pass(20 * testElection)
	c.leader().propose("y")
	c.settle()
	require.Contains(t, c.leader().commands(), "y")
	require.Empty(t, c.leader().Status().NoVote)
}

// The first leader is gone for good before any other member has its first entry, after it came
// back once.
func TestGroupBeginsWithoutItsFirstLeader(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.lose = func(m *raft.Message) bool {
		b, entries := m.Body.(*message.AppendEntries)
		return entries && m.From == "a" && len(b.Entries) > 0
	}
	a := c.elect("a")
	c.pass(20 * testElection)
	require.Equal(t, Leader, a.role)
	a.restart()
	c.pass(20 * testElection)
	a.crash()
	c.pass(4 * foundingPatience * testElection)
	c.leader().propose("x")
	c.settle()
	require.Contains(t, c.leader().commands(), "x")
}

// A voter refuses the first election, for instance because it still heard a leader, and agrees
// later. Then the silent voters are waited for no longer than usual.
func TestRefusalCanBeWithdrawn(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.only("a", "b")
	a := c.member("a")
	for a.role != PreCandidate {
		c.pass(testHeartbeat)
	}
	a.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "b", To: "a", Term: a.term(),
		Body: &message.RequestVoteReply{Pre: true, Asked: a.term() + 1, Incarnation: 5}})
	c.member("b").candidacy.at = 1000 * testElection
	c.pass(3 * foundingPatience * testElection)
	require.Equal(t, Leader, a.role)
}

// Its directory was replaced and it has caught up, but it was not listed yet when the leader got
// priority NeverLeader.
func TestOnlyVoterThatMayLeadGetsItsVoteBack(t *testing.T) {
	c := prioritized(t, 0, raft.NeverLeader, raft.NeverLeader)
	c.pass(3 * testElection)
	a := c.leader()
	require.Equal(t, raft.PeerID("a"), a.id)
	a.propose("x")
	c.pass(testElection)
	a.crash()
	a.hard.Incarnation++
	a.start()
	c.pass(40 * testElection)
	require.Same(t, a, c.leader())
	conf := a.Status().Configuration
	require.Equal(t, a.hard.Incarnation, conf.Incarnation("a"))
}

// All agree to the first leader, but it is elected by two votes, because the third is late. It
// crashes before its first entry is on its disk, and only the third voter has that entry. This
// voter refuses all others, because its log is longer, so it must be able to lead.
func TestGroupBeginsAlthoughItsFirstLeaderForgetsThat(t *testing.T) {
	c := boot(t, "a", "b", "c")
	a := c.member("a")
	c.lose = func(m *raft.Message) bool {
		switch b := m.Body.(type) {
		case *message.RequestVoteReply:
			if m.To == "a" && !b.Pre {
				a.hold, a.founding.majorityAt = true, c.now // it has waited for long enough
				return m.From == "c"
			}
		case *message.AppendEntries:
			return m.To == "b"
		}
		return false
	}
	c.elect("a")
	require.Less(t, a.index(), c.member("c").index())
	a.hold, c.lose = false, nil
	a.restart()
	c.pass(20 * testElection)
	c.leader()
}
