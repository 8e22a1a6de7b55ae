package core

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

const ms = time.Millisecond

// watching returns a detector with the default times that has heard leader a at time 0.
func watching() *detector {
	o := Options{ElectionTimeout: time.Second, HeartbeatInterval: 100 * ms, SuspicionTimeout: 300 * ms}
	times := newTimes(&o)
	d := newDetector(&o, &times)
	d.watch("a")
	d.heartbeat(0)
	return &d
}

// heartbeat is a heartbeat. It returns how long the leader may be silent after it.
func (d *detector) heartbeat(now time.Duration) time.Duration {
	d.recordLeaderContact(now, 1500*ms)
	d.setPace(message.Pace{Interval: 100 * ms})
	return d.deadline() - now
}

func TestSilentLeaderIsSuspectedAndThenLost(t *testing.T) {
	d := watching()
	require.False(t, d.tick(299*ms))
	require.True(t, d.tick(300*ms))
	require.Equal(t, suspected, d.state)
	require.False(t, d.tick(1499*ms))
	require.True(t, d.tick(1500*ms))
	require.Equal(t, lost, d.state)
}

func TestDetectorUsesTheAnnouncedHeartbeatTiming(t *testing.T) {
	for name, k := range map[string]struct{ interval, roundTrip, want time.Duration }{
		"another region":      {100 * ms, 150 * ms, 750 * ms},
		"rare heartbeats":     {250 * ms, 0, 750 * ms},
		"frequent heartbeats": {10 * ms, 0, 300 * ms},
		"an older release":    {0, 0, 1500 * ms},
		"negative":            {100 * ms, -time.Hour, 300 * ms},
		"huge":                {math.MaxInt64, math.MaxInt64, 1500 * ms},
	} {
		d := watching()
		d.setPace(message.Pace{Interval: k.interval, RoundTrip: k.roundTrip})
		require.Equal(t, k.want, d.deadline(), name)
	}
}

func TestSuspicionOfSilenceCanBeTurnedOff(t *testing.T) {
	d := watching()
	d.suspicionTimeout = d.electionTimeout
	require.Equal(t, 1500*ms, d.heartbeat(100*ms))
}

func TestLateHeartbeatAddsPatienceThatDecays(t *testing.T) {
	d, now := watching(), 200*ms
	for _, want := range []time.Duration{700 * ms, 500 * ms, 400 * ms, 350 * ms} {
		for end := now + time.Minute; now < end; now += 100 * ms {
			require.Equal(t, want, d.heartbeat(now))
		}
	}
}

func TestDeposedLeaderThatSpeaksSoonWasAFalseAlarm(t *testing.T) {
	for back, want := range map[time.Duration]time.Duration{
		500 * ms: 1300 * ms, time.Minute: 300 * ms,
	} {
		d := watching()
		d.tick(300 * ms)
		d.recordPeerContact(320*ms, "b")
		d.watch("b")
		d.recordPeerContact(back, "a")
		require.Equal(t, want, d.heartbeat(back))
	}
}

func TestPausedFollowerListensOnceMore(t *testing.T) {
	d := watching()
	require.False(t, d.tick(600*ms))
	require.Equal(t, trusted, d.state)
	require.True(t, d.tick(900*ms))
}

func TestStreamResetExcusesOneSilence(t *testing.T) {
	d := watching()
	d.expectReconnect()
	require.Equal(t, 1500*ms, d.deadline())
	require.Equal(t, 300*ms, d.heartbeat(900*ms))
	d.expectReconnect()
	d.disconnect()
	require.Equal(t, suspected, d.state)
}

func TestAnswerOfAFormerLeaderDoesNotPutOffTheElection(t *testing.T) {
	d := watching()
	for now := 300 * ms; d.tick(now) && d.state == suspected; now += 300 * ms {
		d.clearSuspicion(now)
		require.Less(t, now, 1500*ms)
	}
	require.Equal(t, lost, d.state)
}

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

// inLine returns members in the order of their rank.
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
	d.restartElectionTimer()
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
	slow.Test(t)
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

// askedBy hands the member a rival's request for a pre-vote, and reports whether it was granted.
func (m *member) askedBy(rival *member) bool {
	m.c.inFlight = nil
	m.Receive(m.c.now, raft.Message{
		Cluster: "test", Group: "g", From: rival.id, To: m.id, Term: m.term() + 1,
		Body: &message.RequestVote{Pre: true, Last: rival.log.Last()},
	})
	m.pump()
	return len(m.c.inFlight) == 1 && m.c.inFlight[0].Body.(*message.RequestVoteReply).Granted
}

func TestBetterMemberGoesFirstOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	best := line[0]
	best.restartElectionTimer()
	require.False(t, best.askedBy(line[1]))
	require.Empty(t, c.inFlight, "a request never starts a campaign by itself")
	require.Less(t, best.electionAt(), c.now+testElection/50)
	require.False(t, best.askedBy(line[2]))
	require.True(t, best.askedBy(line[1]), "the better member may be unable to win")
}

func TestPausedCandidateKeepsWaiting(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	middle := line[1]
	middle.restartElectionTimer()
	require.True(t, middle.askedBy(line[0]))
	require.True(t, middle.askedBy(line[2]))
	require.Greater(t, middle.electionAt(), c.now+testElection/2)
}

// The member that it let go first has died, and the third one can't win.
func TestPausedCandidateAsksEarlyForAShorterLog(t *testing.T) {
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

func TestWorseCandidatePausesOnlyAFewTimes(t *testing.T) {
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
func TestEveryCandidateReportsTheMissingInitialVoters(t *testing.T) {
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
func TestBetterCandidateIsNotReportedAsMissing(t *testing.T) {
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
func TestBootstrapRefusalCountsWhileTheCandidateIsPaused(t *testing.T) {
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
		require.False(t, m.log.Founded(), "%s has founded the group again", m.id)
	}
}

// The silent voters get their time once a majority agrees, however long two rivals were alone.
func TestPausingDoesNotShortenTheBootstrapWait(t *testing.T) {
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
