package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestLeaderRemovesItself(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	start := c.now
	conf := a.must(edit(message.EditRemove, "a"))
	require.Len(t, conf.Voters, 2, "the leader leads until its removal is committed")
	l := c.leader()
	require.NotSame(t, a, l)
	require.Equal(t, raft.Term(2), l.term())
	require.Less(t, c.now-start, testElection, "the leader hands over at once")
	require.Equal(t, Learner, a.Status().Role)
	l.propose("y")
	c.settled(voters("b", "c"))
	require.Equal(t, []string{"x", "y"}, l.commands())
	a.restart() // it has the configuration, and does not know that it is committed
	c.pass(30 * testElection)
	require.Equal(t, raft.Term(2), l.term())
	require.Same(t, l, c.leader())
	require.True(t, a.Status().Removed, "a voter told it when it asked for a pre-vote")
}

// Nobody tells a removed member who leads now. So a caller that waits for the successor, for
// instance to stop the old leader, is answered when that has stepped down.
func TestRemovedLeaderDoesNotWaitForItsSuccessor(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = only[*message.TimeoutNow]
	a.change(edit(message.EditRemove, "a"))
	c.settle()
	require.Equal(t, Leader, a.role)
	id := a.transferTo("")
	c.lose = nil
	c.pass(2 * testHeartbeat)
	require.Equal(t, Leader, c.leader().role)
	r, answered := a.transferred(id)
	require.True(t, answered)
	require.ErrorIs(t, r.Err, raft.ErrNoLeader)
	require.True(t, r.Unknown)
}

func TestLeaderOfTwoRemovesItself(t *testing.T) {
	// The remaining member does not find the leader in its newest configuration, but must answer it.
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	c.settle()
	c.member("b").restart() // so that it has not learned the leader's address either
	a.must(edit(message.EditRemove, "a"))
	c.pass(2 * testHeartbeat)
	require.Equal(t, Leader, c.member("b").role)
	require.Equal(t, Learner, a.Status().Role, "the removed member knows that it was removed")
	require.Equal(t, raft.Term(2), a.term())
}

func TestLeaderDemotesItself(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.must(edit(message.EditDemote, "a"))
	want := voters("b", "c")
	want.Learners = peersOf("a")
	l := c.settled(want)
	require.NotSame(t, a, l)
	require.Equal(t, Learner, a.Status().Role)
	require.Equal(t, raft.Term(2), a.term())
}

func TestRemovedLeaderWithoutASuccessorStepsDown(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	c.lose = only[*message.TimeoutNow]
	a.must(edit(message.EditRemove, "a"))
	require.ErrorIs(t, a.fails(edit(message.EditAdd, "a")), raft.ErrTransferring)
	a.propose("x")
	require.ErrorIs(t, a.placed[0].Err, raft.ErrTransferring)
	c.pass(4 * testElection)
	require.Equal(t, Learner, a.Status().Role)
	require.Equal(t, Leader, c.member("b").role)
}

func TestRemovedLeaderCannotAddItself(t *testing.T) {
	// It was elected by a joint configuration, and finishes the change of another leader.
	c := newCluster(t, "a", "b", "c", "d")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool { return carries(m, false, 0) }
	a.change(edit(message.EditRemove, "b"))
	c.pass(2 * testHeartbeat)
	a.crash()
	c.lose = func(m *raft.Message) bool { return carries(m, false, 4) }
	c.now += testElection
	b := c.elect("b")
	c.pass(2 * testHeartbeat)
	require.Equal(t, Leader, b.role)
	require.False(t, b.votes())
	require.ErrorIs(t, b.fails(edit(message.EditAdd, "b")), raft.ErrTransferring)
	c.lose = nil
	a.start()
	c.settled(voters("a", "c", "d"))
}

func TestRemovedMemberLearnsByTheLog(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	conf := a.must(edit(message.EditRemove, "c"))
	removed := c.member("c")
	require.Equal(t, conf.Index, removed.configuration().Index)
	require.Equal(t, conf.Index, removed.Status().Committed, "and that it is committed")
	require.Equal(t, Learner, removed.Status().Role)
	require.True(t, removed.Status().Removed)
	require.False(t, a.Status().Removed)
	c.pass(2 * testElection)
	require.Len(t, a.Status().Peers, 1, "then it is no longer sent the log")
	c.pass(20 * testElection)
	require.Equal(t, Learner, removed.Status().Role)
	require.Equal(t, raft.Term(1), removed.term())
}

// What wakes it up may be anything, not only its timer.
func TestPausedLeaderWritesToNobodyItRemovedLongAgo(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.must(edit(message.EditRemove, "c"))
	require.NotNil(t, a.peer("c"), "it is still sent the log")
	c.now += 10 * testElection
	a.propose("x")
	require.NotEmpty(t, c.inFlight)
	for _, m := range c.inFlight {
		require.Equal(t, raft.PeerID("b"), m.To)
	}
}

func TestRemovedMemberThatWasDownIsTold(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	removed := c.member("c")
	removed.crash()
	a.must(edit(message.EditRemove, "c"))
	c.pass(3 * testElection)
	removed.start()
	questions := 0
	c.lose = func(m *raft.Message) bool {
		if m.From == "c" {
			questions++
		}
		return false
	}
	c.pass(3 * testElection)
	require.True(t, removed.Status().Removed)
	questions = 0
	c.pass(100 * testElection)
	require.Equal(t, raft.Term(1), a.term())
	require.Same(t, a, c.leader())
	require.LessOrEqual(t, questions, 20, "2 voters, hardly ever")

	a.must(edit(message.EditAdd, "c"))
	c.settled(voters("a", "b", "c"))
	require.False(t, removed.Status().Removed)
	require.NoError(t, a.hand("c").Err, "it is a voter like any other")
}

// Its log ends with its removal, nobody has newer entries, and no log says what is committed.
func TestRemovedMemberLearnsAgainAfterARestart(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	conf := c.elect("a").must(edit(message.EditRemove, "c"))
	c.pass(3 * testElection)
	removed := c.member("c")
	require.Equal(t, conf.Index, removed.Status().Last.Index)
	removed.restart()
	c.pass(3 * testElection)
	require.True(t, removed.Status().Removed)
}

func TestEntriesShowThatAMemberWasAddedAgain(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	again := c.member("c")
	again.crash()
	a.must(edit(message.EditRemove, "c"))
	c.pass(3 * testElection)
	again.start()
	c.pass(3 * testElection)
	require.True(t, again.Status().Removed)

	a.must(edit(message.EditAddLearner, "c"))
	c.pass(testHeartbeat)
	again.leaderless.removed = true // as if the answer of a voter came late
	c.lose = func(m *raft.Message) bool { return m.To == "c" && only[*message.Heartbeat](m) }
	a.propose("x")
	c.settle()
	require.False(t, again.Status().Removed, "a leader sends entries to members only")
}

func TestRemovedMemberWithALongLogIsTold(t *testing.T) {
	// Its additional entries are of an old term, and were never committed.
	c := newCluster(t, "a", "b", "c")
	old := c.elect("c")
	c.settle()
	c.cut("c")
	for range 50 {
		old.propose("lost")
	}
	c.now += testElection
	a := c.elect("a")
	a.must(edit(message.EditRemove, "c"))
	c.pass(3 * testElection)
	require.Greater(t, old.Status().Last.Index, a.Status().Last.Index)
	c.lose = nil
	c.pass(5 * testElection)
	require.True(t, old.Status().Removed)
	require.Equal(t, raft.Term(2), a.term())
}

func TestLateNewsOfARemovalDoesNotStopAVoter(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	b := c.member("b")
	news := raft.Message{Cluster: "test", Group: "g", From: "c", To: "b", Term: 1,
		Body: &message.RequestVoteReply{Pre: true, Removed: true, Asked: 2}}
	b.StreamBroken(c.now, "a")
	c.lose = only[*message.RequestVoteReply]
	c.passBy(testHeartbeat/2, testHeartbeat/10)
	require.True(t, b.candidacy.asking)
	b.Receive(c.now, news)
	require.Equal(t, raft.PeerID("a"), b.leader, "a follower has not been removed")
	require.False(t, b.Status().Removed)
	a.crash()
	c.lose = func(m *raft.Message) bool { return m.From == "c" }
	c.now = max(c.now, b.electionAt())
	b.Tick(c.now)
	b.pump()
	require.Equal(t, PreCandidate, b.role)
	b.Receive(c.now, news)
	require.True(t, b.Status().Removed)
	c.lose = func(m *raft.Message) bool { return only[*message.RequestVote](m) && m.From == "c" }
	c.pass(25 * testElection)
	require.Equal(t, Leader, b.role, "it asks for votes again")
	require.False(t, b.Status().Removed)
}

func TestMemberIsAddedAgainWhileItLeaves(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		c := newCluster(t, "a", "b", "c")
		a := c.elect("a")
		a.propose("x")
		a.must(edit(message.EditRemove, "c"))
		require.Len(t, a.leading.leavers, 1, "it is still sent the log")
		if wiped {
			c.member("c").wipe()
		}
		a.change(edit(message.EditAdd, "c"))
		require.Empty(t, a.leading.leavers)
		require.Zero(t, a.peer("c").Match, "its log may be gone")
		require.False(t, a.configuration().Joint(), "it has to catch up")
		c.pass(5 * testHeartbeat)
		require.Same(t, a, c.settled(voters("a", "b", "c")))
		a.must(edit(message.EditRemove, "c"))
		if wiped {
			c.member("c").wipe()
		}
		a.must(edit(message.EditAddLearner, "c"))
		c.pass(testElection)
		require.Equal(t, []string{"x"}, c.member("c").commands())
	}
}

// A removed member comes back with an empty disk. While it catches up, its newest configuration
// is the first one, in which it had a vote. Another member that missed its own removal must not
// win by that vote while there is a leader.
func TestJoinerIgnoresVotesOfAnOldConfiguration(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.Replication.BatchBytes = 100 }, "a", "b", "c")
	a := c.elect("a")
	a.fill(30)
	c.settle()
	c.cut("b")
	a.fill(30)
	c.settle()
	a.must(replace("a"))
	a.propose("acknowledged")
	c.settle()
	c.pass(3 * testElection)
	joiner, sent := c.member("c"), 0
	joiner.wipe()
	c.lose = func(m *raft.Message) bool {
		if b, ok := m.Body.(*message.AppendEntries); ok && m.To == "c" && len(b.Entries) > 0 {
			sent++
		}
		return m.From == "b" || m.To == "b" || sent > 3
	}
	a.change(edit(message.EditAdd, "c"))
	c.pass(4 * testHeartbeat)
	require.Len(t, joiner.configuration().Voters, 3, "its configuration is an old one")
	require.True(t, joiner.Status().Last.Less(c.member("b").Status().Last))
	c.cut("a")
	c.pass(5 * testElection)
	require.Equal(t, a.id, c.leader().id)
	c.lose = nil
	c.pass(5 * testElection)
	require.Equal(t, a.id, c.settled(voters("a", "c")).id)
	require.True(t, c.member("b").Status().Removed)
}

func TestJoinerThatLosesItsDiskStartsOver(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.Replication.BatchBytes = 1000 }, "a", "b")
	a := c.elect("a")
	a.fill(3000)
	d := c.add("d")
	n := 0
	c.lose = func(m *raft.Message) bool {
		if _, ok := m.Body.(*message.AppendEntries); ok && m.To == "d" {
			n++
		}
		return n > 50 && m.To == "d"
	}
	id := a.change(edit(message.EditAdd, "d"))
	c.pass(2 * testElection)
	require.Greater(t, a.peer("d").Match, raft.Index(100))
	d.wipe()
	c.lose = nil
	c.pass(3 * testElection)
	r, _ := a.outcome(id)
	require.NoError(t, r.Err)
	c.settled(voters("a", "b", "d"))
	require.Len(t, d.commands(), 3000)
}

func TestVoterThatLosesItsDiskIsSentTheLog(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	c.settle()
	c.member("b").wipe()
	c.pass(testElection)
	require.Equal(t, []string{"x"}, c.member("b").commands())
}

func TestVoteOfAnEmptyMemberDoesNotCount(t *testing.T) {
	// B104: b held x with a, lost its disk, and must not help c, which lacks it.
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool { return m.To == "c" }
	a.propose("x")
	c.settle()
	require.Equal(t, []string{"x"}, a.commands())
	a.crash()
	c.member("b").wipe()
	c.lose = nil
	c.pass(20 * testElection)
	require.NotEqual(t, Leader, c.member("c").role)
	a.start()
	require.Same(t, a, c.settled(voters("a", "b", "c")))
	require.Equal(t, []string{"x"}, c.member("b").commands())
}

func TestToFollowIsToVote(t *testing.T) {
	// c votes for a, is removed, loses its disk, is added again and restarts, all in one term. Then
	// another candidate of that term asks for its vote.
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	a.must(edit(message.EditRemove, "c"))
	c.member("c").wipe()
	a.must(edit(message.EditAdd, "c"))
	again := c.member("c")
	require.Equal(t, raft.HardState{Term: 1, Vote: "a", Incarnation: again.incarnation()}, again.hard)
	again.restart()
	again.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "b", To: "c", Term: 1,
		Body: &message.RequestVote{Last: raft.LogID{Term: 1, Index: 100}}})
	again.pump()
	require.False(t, c.inFlight[len(c.inFlight)-1].Body.(*message.RequestVoteReply).Granted)
}

func TestDemotedLeaderWithTheLongestLogCommitsItsDemotion(t *testing.T) {
	// Only a has the configuration in which it has no vote; b can't win without it, and d neither
	// (thesis §4.2.2).
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	c.add("d")
	c.lose = func(m *raft.Message) bool { return carries(m, false, 3) }
	a.change(replace("b", "d"))
	c.pass(5 * testHeartbeat)
	require.False(t, a.votes())
	for range 3 { // it may also lead again, repeat the configuration, and crash again
		a.restart()
		c.pass(10 * testElection)
	}
	require.Greater(t, a.term(), raft.Term(1))
	a.restart()
	c.lose = nil
	c.settled(voters("b", "d"))
	require.NotEqual(t, raft.PeerID("a"), c.leader().id)
}

func TestMemberChangesItsAddress(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	b := c.member("b")
	c.member("c").crash()
	b.crash()
	b.addr = "new:1"
	b.start()
	c.pass(2 * testHeartbeat)
	a.propose("x")
	c.settle()
	require.Empty(t, a.commands(), "the leader does not find it")
	a.change(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "b", Addr: "new:1"}}})
	c.pass(5 * testHeartbeat)
	require.Equal(t, []string{"x"}, a.commands())
	a.crash()
	c.member("c").start() // it looks for b at the old address
	b = c.elect("b")
	b.propose("y")
	c.pass(5 * testHeartbeat)
	require.Equal(t, []string{"x", "y"}, c.member("c").commands())
	require.Equal(t, "new:1", c.member("c").configuration().Voters[1].Addr)
}

func TestLaggingMemberWithANewAddressIsFound(t *testing.T) {
	// It gives an old address: the others' configuration is newer than its own.
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	b := c.member("b")
	b.crash()
	a.must(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "b", Addr: "new:1"}}})
	b.addr = "new:1"
	b.start()
	asked := 0
	c.lose = func(m *raft.Message) bool {
		if only[*message.RequestVote](m) {
			require.Equal(t, "b:1", m.Body.(*message.RequestVote).Addr)
			asked++
		}
		return m.To == "b"
	}
	c.pass(3 * testElection)
	require.NotZero(t, asked)
	c.lose = nil
	a.propose("x")
	c.pass(5 * testHeartbeat)
	require.Equal(t, []string{"x"}, b.commands())
}

func TestLearnedAddressesAreBounded(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	for n := range 100 {
		id := raft.PeerID([]byte{'x', byte('0' + n/10), byte('0' + n%10)})
		a.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: id, To: "a", Term: 2,
			Body: &message.RequestVote{Pre: true, Addr: "h:1"}})
	}
	a.pump()
	require.Equal(t, addresses.MaxLearned, a.addresses.Len())
	_, ok := a.Address("x99")
	require.True(t, ok)
	_, ok = a.Address("x00")
	require.False(t, ok)
	require.Len(t, c.inFlight, 101)
	require.IsType(t, &message.AskMembers{}, c.inFlight[0].Body, "b may know them")
	for _, m := range c.inFlight[1:] {
		require.True(t, m.Body.(*message.RequestVoteReply).Removed)
	}
	c.inFlight = nil
}

func TestSnapshotThatBarsACandidate(t *testing.T) {
	// The leader died after it offered a snapshot, in whose configuration the candidate is no longer a
	// voter.
	for _, role := range []Role{Follower, PreCandidate, Candidate} {
		c := newCluster(t, "a", "b", "c")
		a := c.elect("a")
		f := c.member("c")
		f.crash()
		a.must(edit(message.EditRemove, "c"))
		for range 5 {
			a.propose("x")
			c.settle()
		}
		a.save()
		c.pass(3 * testElection)
		f.start()
		meta := a.snap
		f.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "a", To: "c", Term: 1,
			Body: &message.InstallSnapshot{Meta: meta}})
		f.pump()
		require.Equal(t, meta, f.install.Meta)
		c.now = f.electionAt()
		f.hold = true
		if role == Follower {
			c.now = f.now
			f.StreamBroken(c.now, "a")
			c.now = f.NextDeadline()
		}
		f.Tick(c.now)
		f.pump()
		grant := func(pre bool) {
			for _, id := range []raft.PeerID{"a", "b"} {
				f.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: id, To: "c", Term: f.term(),
					Body: &message.RequestVoteReply{Pre: pre, Granted: true, Asked: 2,
						Incarnation: c.member(id).incarnation()}})
			}
		}
		if role == Candidate {
			grant(true)
		}
		require.Equal(t, role, f.role)
		f.Installed(c.now, meta, true)
		grant(role != Candidate)
		f.hold = false
		f.finishWrites(len(f.writes))
		f.pump()
		require.Equal(t, Learner, f.Status().Role)
	}
}

// A member with an empty disk is started with other first peers. It drops them when it hears the
// leader, and has no configuration until the leader's entries arrive.
func TestMemberWithoutConfigurationWasNotRemoved(t *testing.T) {
	c := newClusterWith(t, nil, message.WithOrigin(peers("a", "b", "c")))
	c.elect("a").propose("x")
	c.settle()
	b := c.member("b")
	b.emptyWithOrigin("a", "b")
	c.lose = only[*message.AppendEntries]
	c.pass(3 * testHeartbeat)
	require.Equal(t, raft.PeerID("a"), b.leader)
	require.Zero(t, b.configuration().Index)
	require.False(t, b.Status().Removed)
}
