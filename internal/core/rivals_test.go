package core

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// askedBy hands the member a rival's request for a pre-vote, and reports whether it was granted.
func (m *member) askedBy(rival *member) bool {
	m.c.inFlight = nil
	m.Receive(m.c.now, raft.Message{
		Cluster: "test", Group: "g", From: rival.id, To: m.id, Term: m.term() + 1,
		Body: &message.RequestVote{Pre: true, Last: rival.tail.Last()},
	})
	m.pump()
	return len(m.c.inFlight) == 1 && m.c.inFlight[0].Body.(*message.RequestVoteReply).Granted
}

func TestBetterMemberGoesFirstOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	best := line[0]
	best.awaitElection()
	require.False(t, best.askedBy(line[1]))
	require.Empty(t, c.inFlight, "a request never starts a campaign by itself")
	require.Less(t, best.electionAt(), c.now+testElection/50)
	require.False(t, best.askedBy(line[2]))
	require.True(t, best.askedBy(line[1]), "the better member may be unable to win")
}

func TestMemberThatHasGivenWayKeepsWaiting(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	middle := line[1]
	middle.awaitElection()
	require.True(t, middle.askedBy(line[0]))
	require.True(t, middle.askedBy(line[2]))
	require.Greater(t, middle.electionAt(), c.now+testElection/2)
}

// The member that it let go first has died, and the third one can't win.
func TestMemberThatHasGivenWayHurriesForAShorterLog(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	leader, behind := c.elect("a"), c.member("c")
	c.pass(3 * testHeartbeat)
	behind.crash()
	leader.propose("x")
	c.pass(3 * testHeartbeat)
	line := c.inLine("a", "b")
	line[0].crash()
	line[1].restart()
	require.True(t, line[1].askedBy(line[0]))
	c.inFlight = nil
	behind.start()
	c.passBy(testElection/5, testElection/50)
	require.Equal(t, Leader, line[1].role)
}

func TestWorseMemberGivesWayAFewTimes(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	worst := line[2]
	for range maxGiveWays {
		c.now = worst.electionAt() - 1
		require.True(t, worst.askedBy(line[0]))
		require.Greater(t, worst.electionAt(), c.now+testElection/2)
	}
	c.now = worst.electionAt() - 1
	require.True(t, worst.askedBy(line[0]))
	require.Equal(t, c.now+1, worst.electionAt())
}

// An operator may ask any member that runs, and is told of none that runs.
func TestEveryRivalKnowsWhomTheFirstElectionAwaits(t *testing.T) {
	for late := range 2 {
		for offset := range 10 {
			c := boot(t, "a", "b", "c")
			c.member("c").crash()
			line := c.inLine("a", "b")
			line[late].crash()
			c.pass(time.Duration(offset) * testHeartbeat)
			line[late].start()
			c.pass(testHeartbeat)
			line[0].restart() // the better one holds back a pre-vote of the round that follows
			since, told := c.now, map[raft.PeerID]bool{}
			for c.now < since+3*testElection {
				c.pass(testHeartbeat)
				for _, m := range line {
					awaited := m.Status().Awaited
					require.False(t, told[m.id] && len(awaited) == 0, "%s no longer says it", m.id)
					told[m.id] = slices.Equal(awaited, []raft.PeerID{"c"})
				}
			}
			require.Equal(t, map[raft.PeerID]bool{"a": true, "b": true}, told)
		}
	}
}

// The better member holds back its answer, and asks itself. So it does not keep anybody waiting.
func TestRivalThatWentFirstIsNotAwaited(t *testing.T) {
	c := boot(t, "a", "b", "c")
	c.member("c").crash()
	line := c.inLine("a", "b")
	line[1].Tick(line[1].electionAt())
	c.now = line[1].now
	c.settle()
	for range 4 * testElection / testHeartbeat {
		c.pass(testHeartbeat)
		require.NotContains(t, line[1].Status().Awaited, line[0].id)
	}
}

// a and b have lost their logs. c refuses them, and is restarted for a long time.
func TestRefusalCountsAfterGivingWay(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.foundAnew(nil, "a", "b", "c")
	c.elect("c").propose("x")
	c.settle()
	c.member("c").restart()
	c.foundAnew(nil, "a", "b")
	line := c.inLine("a", "b")
	for range 2 { // the first refusal only tells them the term
		c.now += 2 * testElection
		for _, m := range line {
			m.Tick(c.now)
		}
		c.settle() // each sees the other's request before the refusal
	}
	c.member("c").crash()
	c.pass(30 * testElection)
	for _, m := range line {
		require.False(t, m.founded(), "%s has founded the group again", m.id)
	}
}

// The silent voters get their time once a majority agrees, however long two rivals were alone.
func TestGivingWayDoesNotShortenTheFirstElection(t *testing.T) {
	for alone := range 8 {
		c := boot(t, "a", "b", "c", "d", "e")
		line := c.inLine("a", "b", "c", "d", "e")
		for _, m := range line[2:] {
			m.crash()
		}
		c.pass(time.Duration(alone) * testElection)
		line[2].start()
		c.pass((foundingPatience - 2) * testElection) // a round may have begun two timeouts ago
		for _, m := range line[:3] {
			require.Zero(t, m.term(), "%s, after %d timeouts", m.id, alone)
		}
	}
}
