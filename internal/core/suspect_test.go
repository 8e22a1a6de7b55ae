package core

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// electionAt returns when the election timer fires.
func (c *Core) electionAt() time.Duration {
	switch {
	case c.follows():
		return c.detector.lostAt
	case c.role == Leader:
		return c.now
	}
	return c.candidacy.at
}

// dies ends the member's process: its connections break.
func (m *member) dies() {
	m.crash()
	m.c.breakFrom(m.id)
}

// inLine returns members in the order of their merit.
func (c *cluster) inLine(ids ...raft.PeerID) (line []*member) {
	for _, id := range ids {
		line = append(line, c.member(id))
	}
	slices.SortFunc(line, func(a, b *member) int {
		if a.ranking().precedes(a.id, b.id) {
			return -1
		}
		return 1
	})
	return line
}

// leaderWithin waits for a leader in steps of a hundredth of an election timeout.
func (c *cluster) leaderWithin(d time.Duration) *member {
	for end := c.now + d; c.now < end; {
		c.passBy(testElection/100, testElection/100)
		for _, m := range c.members {
			if !m.down && m.role == Leader {
				return m
			}
		}
	}
	c.t.Fatalf("nobody leads within %v", d)
	return nil
}

func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	c.settle()
	a.dies()
	l := c.leaderWithin(testElection / 20)
	require.Equal(t, raft.Term(2), l.term())
	l.propose("y")
	c.settle()
	require.Equal(t, []string{"x", "y"}, l.commands())
}

// Two followers ask at the same moment, and settle between them which one campaigns.
func TestSuspectsDoNotSplitTheVote(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	line := c.inLine("b", "c")
	c.member("a").dies()
	line[0].candidacy.at, line[1].candidacy.at = c.now+1, c.now+1
	l := c.leaderWithin(testElection / 20)
	require.Equal(t, line[0].id, l.id)
	require.Equal(t, raft.Term(2), l.term())
	require.Equal(t, Follower, line[1].role)
}

// If they have split the vote all the same, the next election comes soon, once in a term.
func TestSplitVoteIsRetriedSoon(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	b, d := c.member("b"), c.member("c")
	c.member("a").dies()
	for _, m := range []*member{b, d} {
		m.setRole(PreCandidate, "", nil)
		m.campaign(false, 0)
	}
	l := c.leaderWithin(testElection / 2)
	require.Equal(t, raft.Term(3), l.term())
	require.Zero(t, b.leaderless, "forgotten with the next leader")
	require.Zero(t, d.leaderless)

	d.setRole(PreCandidate, "", nil)
	d.campaign(false, 0)
	d.retrySplitVote()
	d.awaitElection()
	at := d.electionAt()
	d.retrySplitVote()
	require.Equal(t, at, d.electionAt())
}

func TestLeaderIsReplacedAlthoughOthersDieToo(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	c.elect("a")
	c.settle()
	c.member("b").crash()
	c.member("a").dies()
	l := c.leaderWithin(testElection / 10)
	require.NotEqual(t, raft.PeerID("b"), l.id)
	require.Equal(t, raft.Term(2), l.term())
}

func TestFalseAlarmCostsNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	line := c.inLine("b", "c")
	b := line[0]
	c.lose = func(m *raft.Message) bool {
		return only[*message.Propose](m) || only[*message.ReadIndex](m)
	}
	b.propose("x")
	b.Read(c.now, 3)
	b.StreamBroken(c.now, "a")
	b.StreamBroken(c.now, line[1].id) // not its leader
	c.passBy(2*time.Millisecond, time.Millisecond/4)
	require.Equal(t, raft.PeerID("a"), b.leader)
	require.Zero(t, b.candidacy.reason, "the leader itself said that it still leads")
	require.Empty(t, b.placed)
	require.Empty(t, b.reads)
	c.lose = nil
	c.pass(5 * testHeartbeat)
	require.NoError(t, b.placed[0].Err)
	require.NoError(t, b.reads[0].Err)
	require.Equal(t, Leader, a.role)
	require.Equal(t, raft.Term(1), a.term())
}

func TestSuspicionEndsWithTheNextHeartbeat(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	b := c.inLine("b", "c")[0]
	c.lose = only[*message.RequestVoteReply]
	b.StreamBroken(c.now, "a")
	require.False(t, b.hearsLeader())
	require.LessOrEqual(t, b.NextDeadline(), c.now+testElection/50)
	c.passBy(testHeartbeat, time.Millisecond)
	require.True(t, b.hearsLeader())
	require.Equal(t, Follower, b.role)
}

func TestSuspectsAskAFewTimesOnly(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	asked := 0
	c.lose = func(m *raft.Message) bool {
		if only[*message.RequestVote](m) && m.To == "c" {
			asked++
		}
		return true
	}
	b := c.member("b")
	b.StreamBroken(c.now, "a")
	c.passBy(testElection*9/10, time.Millisecond)
	require.InDelta(t, 7, asked, 1)
	require.Equal(t, Follower, b.role)
	require.Equal(t, a.id, b.leader)
}

func TestSilentLeaderIsGivenAnElectionTimeout(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	c.cut("a")
	start := c.now
	for c.member("b").role != Leader && c.member("c").role != Leader {
		c.passBy(time.Millisecond, time.Millisecond)
		require.Less(t, c.now-start, 3*testElection)
	}
	require.GreaterOrEqual(t, c.now-start, testElection)
}

func TestBrokenStreamsDoNotRaiseTheTerm(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	a := c.elect("a")
	c.settle()
	chance := rand.New(rand.NewPCG(1, 2))
	for range 1000 * int(testElection/testHeartbeat) {
		// Any two of the four followers at once: the leader and the other two are a majority.
		for range 2 {
			m := c.members[1+chance.IntN(4)]
			m.StreamBroken(c.now, c.members[chance.IntN(5)].id)
		}
		c.passBy(testHeartbeat/2, testHeartbeat/4)
	}
	require.Same(t, a, c.leader())
	for _, m := range c.members {
		require.Equal(t, raft.Term(1), m.term())
	}
}

// A leader of the oldest release does not say how often it sends heartbeats.
func TestSilenceOfAnOlderLeaderIsNotSuspicious(t *testing.T) {
	for _, older := range []bool{false, true} {
		c := newClusterOf(t, func(o *Options) {
			o.SuspicionTimeout = 3 * testHeartbeat
			oldReleaseIf(older && o.ID == "a", o)
		}, "a", "b", "c")
		a := c.elect("a")
		c.pass(testElection)
		c.cut("a")
		c.passBy(testElection/2, time.Millisecond)
		require.Equal(t, older, c.newestLeader() == a)
	}
}

// Queues grow until a reply takes two election timeouts. The followers hear the leader all along.
func TestLeaderStaysWhileLateRepliesKeepComing(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	var queue []raft.Message
	c.lose = func(m *raft.Message) bool {
		if m.To == "a" {
			queue = append(queue, *m)
		}
		return m.To == "a"
	}
	for range 4 * testElection / testHeartbeat { // two replies join the queue, and one leaves it
		c.pass(testHeartbeat)
		a.Receive(c.now, queue[0])
		queue = queue[1:]
		require.Equal(t, Leader, a.role)
	}
	c.pass(testElection + 2*testHeartbeat)
	require.NotEqual(t, Leader, a.role)
}
