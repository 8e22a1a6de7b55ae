package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestElectsReplicatesApplies(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x", "y")
	c.settle()
	for _, m := range c.members {
		require.Equal(t, []string{"x", "y"}, m.commands(), m.id)
		require.Equal(t, raft.PeerID("a"), m.Status().Leader)
		require.Equal(t, a.Status().Last, m.Status().Last)
	}
	require.Equal(t, raft.LogID{Term: 1, Index: 3}, a.placed[0].At)
}

func TestSingleMemberLeadsAlone(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	a.propose("x")
	a.Read(c.now, 7)
	c.settle()
	require.Equal(t, []string{"x"}, a.commands())
	require.Equal(t, []ReadReady{{ID: 7, Index: 3}}, a.reads)
}

func TestVoteGoesOnlyToUpToDateLogs(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.member("c").crash()
	a.propose("x")
	c.settle()
	a.crash()
	c.member("c").start()
	c.now += 10 * testElection
	c.member("c").Tick(c.now)
	c.settle()
	require.Equal(t, PreCandidate, c.member("c").role, "b knows x, c doesn't")
	require.Equal(t, Leader, c.elect("b").role)
	require.Equal(t, []string{"x"}, c.member("c").commands())
}

func TestCutOffFollowerDoesNotDisturb(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool { return m.From == "c" || m.To == "c" }
	c.pass(10 * testElection)
	c.lose = nil
	c.pass(2 * testElection)
	require.Equal(t, Leader, a.role)
	require.Equal(t, raft.Term(1), a.term())
}

func TestVotersRefuseWhileTheyHearTheLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	b := c.member("b")
	b.Receive(c.now, raft.Message{
		Cluster: "test", Group: "g", From: "c", To: "b", Term: 9,
		Body: &message.RequestVote{Last: raft.LogID{Term: 8, Index: 100}},
	})
	require.Equal(t, raft.Term(1), b.term())
	b.pump()
	require.Empty(t, c.inFlight)
}

func TestPreVoteChangesNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	b := c.member("b")
	b.restartElectionTimer()
	before := *b.Core
	b.Receive(c.now, raft.Message{
		Cluster: "test", Group: "g", From: "c", To: "b", Term: 1,
		Body: &message.RequestVote{Pre: true, Last: raft.LogID{Index: 1}},
	})
	require.Equal(t, before.log.HardState(), b.log.HardState())
	require.Equal(t, before.electionAt(), b.electionAt())
	require.Equal(t, before.role, b.role)
	b.pump()
	require.True(t, c.inFlight[0].Body.(*message.RequestVoteReply).Granted)
}

func TestRepeatedRequestForVotesIsGrantedAgain(t *testing.T) {
	// B010: also when the candidate leads already.
	c := newCluster(t, "a", "b", "c")
	var ask raft.Message
	c.lose = func(m *raft.Message) bool {
		if b, ok := m.Body.(*message.RequestVote); ok && !b.Pre && m.To == "b" {
			ask = *m
		}
		return false
	}
	c.elect("a")
	b := c.member("b")
	b.Receive(c.now, ask)
	b.pump()
	require.True(t, c.inFlight[0].Body.(*message.RequestVoteReply).Granted)
}

func TestTickBeforeTakeKeepsTheCandidacy(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.member("a"), c.member("b")
	c.now = 2 * testElection
	a.Tick(c.now)
	a.pump()
	for _, m := range c.inFlight {
		if m.To == "b" {
			b.Receive(c.now, m)
		}
	}
	c.inFlight = nil
	b.pump()
	a.Receive(c.now, c.inFlight[0]) // it campaigns
	c.now += 10 * testElection
	a.Tick(c.now)
	require.NotPanics(t, a.pump)
}

func TestPreVoteIsRefusedWhileTheLeaderIsHeard(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	for _, id := range []raft.PeerID{"a", "b"} { // the leader itself, and a follower
		m := c.member(id)
		ask := raft.Message{
			Cluster: "test", Group: "g", From: "c", To: id, Term: 2,
			Body: &message.RequestVote{Pre: true, Last: raft.LogID{Term: 1, Index: 100}},
		}
		m.Receive(c.now, ask)
		m.pump()
		require.False(t, c.inFlight[len(c.inFlight)-1].Body.(*message.RequestVoteReply).Granted)
	}
	c.inFlight = nil
	b := c.member("b")
	c.member("a").crash()
	c.now += testElection
	b.Receive(c.now, raft.Message{
		Cluster: "test", Group: "g", From: "c", To: "b", Term: 2,
		Body: &message.RequestVote{Pre: true, Last: raft.LogID{Term: 1, Index: 100}},
	})
	b.pump()
	require.True(t, c.inFlight[0].Body.(*message.RequestVoteReply).Granted,
		"it was heard too long ago")
}

func TestDeadLeaderIsReplacedWithinThreeTimeouts(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a").crash()
	c.pass(3 * testElection)
	require.True(t, c.member("b").role == Leader || c.member("c").role == Leader)
}

// atOnce is how long a group may take that is complete: less than half an election timeout.
const atOnce = testElection * 4 / 10

func TestGroupThatStartsElectsAtOnce(t *testing.T) {
	for seed := range uint64(50) {
		differ := func(o *Options) { o.Seed += 100 * seed }
		newClusterOf(t, differ, "a", "b", "c").leaderWithin(atOnce)
	}
}

// The members start one after the other, each long after the one before.
func TestGroupElectsWhenAMajorityIsThere(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a").propose("x")
	c.settle()
	for _, m := range c.members {
		m.crash()
	}
	c.inFlight = nil
	c.member("a").start()
	c.pass(5 * testElection)
	c.member("c").start()
	c.leaderWithin(atOnce)
}

// The last member to start lacks entries, so it can't win. The others must not wait for their time.
func TestElectionIsPromptIfTheLastMemberToStartIsBehind(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	c.member("c").crash()
	c.member("a").propose("x")
	c.settle()
	c.member("a").crash()
	c.member("b").crash()
	c.inFlight = nil
	c.member("a").start()
	c.pass(5 * testElection)
	c.member("c").start()
	require.Equal(t, c.member("a"), c.leaderWithin(atOnce))
}

func TestStartDisturbsNoLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	term := a.term()
	for range 20 {
		c.member("b").restart()
		c.pass(3 * testElection)
	}
	require.Equal(t, Leader, a.role)
	require.Equal(t, term, a.term())
}

// foundingPatience is how many election timeouts the first election must wait for every voter.
const foundingPatience = 4
