package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// transfer asks for a transfer and returns its number.
func (m *member) transferTo(to raft.PeerID) uint64 {
	m.c.asked++
	m.Transfer(m.c.now, m.c.asked, to)
	m.pump()
	return m.c.asked
}

func (m *member) transferred(id uint64) (r Transferred, done bool) {
	for _, tr := range m.moved {
		if tr.ID == id {
			require.False(m.c.t, done, "transfer %d was answered twice", id)
			r, done = tr, true
		}
	}
	return r, done
}

// hand transfers leadership and returns the result.
func (m *member) hand(to raft.PeerID) Transferred {
	id := m.transferTo(to)
	m.c.settle()
	r, done := m.transferred(id)
	require.True(m.c.t, done, "no answer: %+v", m.Status())
	return r
}

func only[B raft.Body](m *raft.Message) bool { _, ok := m.Body.(B); return ok }

func TestTransferToAPeer(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	m := c.elect("a")
	m.propose("x")
	for n, to := range []raft.PeerID{"b", "e", "c", "d", "a"} {
		start := c.now
		r := m.hand(to)
		require.Equal(t, Transferred{ID: r.ID, To: to}, r)
		m = c.member(to)
		require.Equal(t, Leader, m.role)
		require.Equal(t, start, c.now, "within a few round trips, although all hear the leader (B020)")
		require.Equal(t, raft.Term(n+2), m.term())
		m.propose("y")
		c.settle()
	}
	require.Len(t, m.commands(), 6)
}

func TestTransferToTheBest(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	a := c.elect("a")
	line := c.inLine("b", "c", "d", "e")
	line[0].crash()
	c.settle()
	c.lose = func(m *raft.Message) bool {
		return m.To == line[1].id && only[*message.AppendEntries](m)
	}
	a.propose("x")
	c.pass(5 * testHeartbeat)
	r := a.hand("")
	require.NoError(t, r.Err)
	require.Equal(t, line[2].id, r.To, "the first in line is down, the second behind")
}

func TestTransferIsRefusedClearly(t *testing.T) {
	conf := raft.Configuration{Voters: peersOf("a", "b", "n"), Learners: peersOf("l")}
	conf.Voters[2].Priority = raft.NeverLeader
	c := newClusterWith(t, nil, conf)
	require.ErrorIs(t, c.member("a").hand("b").Err, raft.ErrNoLeader)
	a := c.elect("a")
	c.settle()
	require.ErrorIs(t, c.member("b").hand("a").Err, raft.ErrNotLeader)
	for _, to := range []raft.PeerID{"l", "x", "n"} {
		require.ErrorIs(t, a.hand(to).Err, raft.ErrNotElectable, to)
	}
	require.Equal(t, Transferred{ID: a.hand("a").ID, To: "a"}, a.moved[len(a.moved)-1])
	c.member("b").crash()
	c.pass(5 * testHeartbeat)
	id := a.transferTo("")
	_, done := a.transferred(id)
	require.False(t, done, "another voter may still answer")
	require.LessOrEqual(t, a.NextDeadline(), c.now+testElection)
	c.pass(testElection)
	r, _ := a.transferred(id)
	require.ErrorIs(t, r.Err, raft.ErrNotElectable, "no other voter that may lead is up")
	require.False(t, r.Unknown)
	require.Empty(t, a.Status().Transferring)
	require.Equal(t, Leader, a.role)
}

// silent returns a leader that was just elected, and has no answers yet.
func silent(t *testing.T) (*cluster, *member) {
	c := newCluster(t, "a", "b", "c")
	c.lose = func(m *raft.Message) bool {
		return only[*message.HeartbeatReply](m) || only[*message.AppendEntriesReply](m)
	}
	return c, c.elect("a")
}

func TestTransferWaitsForTheFirstAnswer(t *testing.T) {
	c, a := silent(t)
	ids := []uint64{a.transferTo(""), a.transferTo("")}
	c.settle()
	a.propose("x")
	require.NoError(t, a.placed[0].Err, "no target is chosen yet")
	add := a.change(edit(message.EditAddLearner, "l"))
	refused, _ := a.outcome(add)
	require.ErrorIs(t, refused.Err, raft.ErrTransferring)
	silent := c.lose
	c.lose = func(m *raft.Message) bool { return m.From == "c" && silent(m) }
	c.pass(5 * testHeartbeat)
	for _, id := range ids {
		r, done := a.transferred(id)
		require.True(t, done)
		require.Equal(t, Transferred{ID: id, To: "b"}, r)
	}
	require.Equal(t, []string{"x"}, c.member("b").commands())
}

// The time runs from when the target was chosen.
func TestTargetChosenLateHasAnElectionTimeout(t *testing.T) {
	c, a := silent(t)
	a.transferTo("")
	c.settle()
	until, silent := a.leading.transfer.until, c.lose
	c.pass(testHeartbeat)
	require.Empty(t, a.leading.transfer.to)
	c.lose = func(m *raft.Message) bool {
		_, asked := m.Body.(*message.TimeoutNow)
		return asked || (m.From == "c" && silent(m))
	}
	c.pass(2 * testHeartbeat)
	require.Equal(t, raft.PeerID("b"), a.leading.transfer.to)
	require.GreaterOrEqual(t, a.leading.transfer.until, until+testHeartbeat)
}

func TestTransferToTheLeaderCallsATransferOff(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = func(m *raft.Message) bool { return m.To == "b" }
	id := a.transferTo("b")
	c.settle()
	require.Equal(t, raft.PeerID("a"), a.hand("a").To)
	r, done := a.transferred(id)
	require.True(t, done)
	require.ErrorIs(t, r.Err, raft.ErrNotElectable)
	require.ErrorContains(t, r.Err, "called off")
	c.lose = nil
	a.propose("x")
	c.pass(2 * testElection)
	require.NoError(t, a.placed[0].Err, "commands are accepted again")
	require.Equal(t, Leader, a.role)
}

// The target has the pre-votes of a quorum already. So it may lead although the callers were told
// that the transfer has failed.
func TestTransferThatEndsTooLateIsUnknown(t *testing.T) {
	for _, end := range []func(c *cluster, a *member){
		func(_ *cluster, a *member) { a.transferTo("a") },
		func(c *cluster, _ *member) { c.pass(testElection) },
	} {
		c := newCluster(t, "a", "b", "c")
		a := c.elect("a")
		c.settle()
		var late []raft.Message
		c.lose = func(m *raft.Message) bool {
			if r, ok := m.Body.(*message.RequestVote); ok && !r.Pre {
				late = append(late, *m)
				return true
			}
			return m.From == "b" && len(late) > 0 // nor does the leader see the later term
		}
		id := a.transferTo("b")
		c.settle()
		end(c, a)
		c.settle()
		r, done := a.transferred(id)
		require.True(t, done)
		require.Error(t, r.Err)
		require.True(t, r.Unknown)
		c.lose = nil
		c.inFlight = late
		c.settle()
		require.Equal(t, Leader, c.member("b").role)
	}
}

func TestTransferThatNobodyAnswersEnds(t *testing.T) {
	c, a := silent(t)
	first := a.transferTo("")
	named := a.transferTo("b") // a caller that wants the best voter is content with b
	c.pass(testElection)
	for _, id := range []uint64{first, named} {
		r, done := a.transferred(id)
		require.True(t, done)
		require.ErrorIs(t, r.Err, raft.ErrCatchUp)
	}

	c, a = silent(t)
	c.pass(testHeartbeat)
	id := a.transferTo("")
	c.pass(testElection)
	require.NotEqual(t, Leader, a.role, "without a quorum")
	_, done := a.transferred(id)
	require.False(t, done)
	c.lose = nil
	c.elect("c")
	r, _ := a.transferred(id)
	require.Equal(t, Transferred{ID: id, To: "c"}, r, "any other leader will do")

	c, a = silent(t)
	id = a.transferTo("")
	c.pass(2 * testHeartbeat)
	a.becomeFollower(a.term()+1, "", nil)
	c.settle()
	c.lose = nil
	c.breakFrom("a")
	a.candidacy.at = c.now
	a.Tick(c.now)
	c.settle()
	require.Equal(t, Leader, a.role)
	r, _ = a.transferred(id)
	require.ErrorIs(t, r.Err, raft.ErrNotElectable)
	require.ErrorContains(t, r.Err, "a was elected instead of another")
}

func TestTransferIsRefusedIfNoOtherVoterMayLead(t *testing.T) {
	conf := raft.Configuration{Voters: peersOf("a", "n"), Learners: peersOf("l")}
	conf.Voters[1].Priority = raft.NeverLeader
	c := newClusterWith(t, nil, conf)
	require.ErrorIs(t, c.elect("a").hand("").Err, raft.ErrNotElectable)
}

// It does not continue during the transfer. It may be asked for again, because nothing was
// appended.
func TestTransferEndsAChangeThatWasNotAppended(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = only[*message.TimeoutNow]
	add := a.change(edit(message.EditAdd, "d"))
	handing := a.transferTo("b")
	c.add("d")
	c.pass(5 * testHeartbeat)
	require.Len(t, a.configuration().Voters, 3, "d has caught up, and nothing is appended")
	require.False(t, a.configuration().Joint())
	c.lose = nil
	c.pass(5 * testHeartbeat)
	r, done := a.transferred(handing)
	require.True(t, done)
	require.NoError(t, r.Err)
	ch, done := a.outcome(add)
	require.True(t, done)
	require.ErrorIs(t, ch.Err, raft.ErrLeadershipLost)
	require.False(t, ch.Unknown)
	c.member("b").must(edit(message.EditAdd, "d"))
}

func TestTransferWaitsForAChange(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool { return carries(m, true, 0) }
	a.change(edit(message.EditRemove, "c"))
	c.settle()
	require.True(t, a.configuration().Joint())
	require.ErrorIs(t, a.hand("b").Err, raft.ErrChangeInProgress)
	a.crash()
	a.start()
	c.now += testElection
	a = c.elect("a") // now with a joint configuration from another leader
	require.True(t, a.configuration().Joint())
	require.ErrorIs(t, a.hand("b").Err, raft.ErrChangeInProgress)
}

func TestTransferToALaggingPeer(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = func(m *raft.Message) bool { return m.To == "b" && only[*message.AppendEntries](m) }
	for range 100 {
		a.propose("x")
	}
	c.settle()
	id := a.transferTo("b")
	c.settle()
	_, done := a.transferred(id)
	require.False(t, done)
	require.Equal(t, raft.PeerID("b"), a.Status().Transferring)
	c.lose = nil
	c.pass(5 * testHeartbeat)
	r, _ := a.transferred(id)
	require.NoError(t, r.Err)
	require.Equal(t, Leader, c.member("b").role)
	c.settled(voters("a", "b", "c"))
	require.Len(t, c.member("b").commands(), 100)
}

func TestTransferWaitsUntilAllIsCommitted(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	a.hold = true // b has it, and nobody else
	c.lose = func(m *raft.Message) bool { return m.To == "c" }
	a.propose("x")
	id := a.transferTo("b")
	c.pass(testHeartbeat)
	require.Equal(t, Leader, a.role)
	require.Empty(t, a.commands())
	a.hold = false
	a.finishWrites(len(a.writes))
	c.settle()
	require.Equal(t, []string{"x"}, a.commands())
	r, _ := a.transferred(id)
	require.NoError(t, r.Err)
}

func TestTransferToADeadMemberIsAborted(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.member("b").crash()
	f := c.member("c")
	id := a.transferTo("b")
	a.propose("refused")
	f.propose("refused too")
	c.pass(testElection / 2)
	require.Equal(t, Placed{ID: a.placed[0].ID, Err: raft.ErrTransferring}, a.placed[0])
	require.Equal(t, Placed{ID: f.placed[0].ID, Err: raft.ErrTransferring}, f.placed[0])
	require.ErrorIs(t, a.fails(edit(message.EditAdd, "d")), raft.ErrTransferring)
	require.LessOrEqual(t, a.NextDeadline(), a.leading.transfer.until)
	c.pass(testElection / 2)
	r, done := a.transferred(id)
	require.True(t, done)
	require.ErrorIs(t, r.Err, raft.ErrCatchUp)
	require.ErrorContains(t, r.Err, "this member still leads")
	require.False(t, r.Unknown)
	require.Equal(t, Leader, a.role)
	a.propose("taken")
	c.settle()
	require.Equal(t, []string{"taken"}, f.commands())
	require.NoError(t, a.hand("c").Err)
}

func TestTransferToALongSilentVoterIsRefusedAtOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = func(m *raft.Message) bool { return m.From == "b" }
	c.pass(SilentAfter * testElection)

	id := a.transferTo("b")
	a.propose("taken")
	c.settle()
	r, done := a.transferred(id)
	require.True(t, done)
	require.ErrorIs(t, r.Err, raft.ErrCatchUp)
	require.ErrorContains(t, r.Err, "b has been silent for")
	require.False(t, r.Unknown)
	require.Equal(t, []string{"taken"}, a.commands())

	c.lose = nil
	c.pass(2 * testHeartbeat)
	require.NoError(t, a.hand("b").Err)
}

func TestFutileTransferRefusesNoCommandThatWaitsForTheDisk(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, f := c.elect("a"), c.member("c")
	c.member("b").crash()
	c.pass(SilentAfter * testElection)
	c.limitUnwritten()
	a.hold = true
	a.propose(numbered("own", 5)...)
	f.propose("forwarded")
	c.settle()
	require.Len(t, a.placed, 3)
	require.Empty(t, f.placed)

	r := a.hand("b")

	require.ErrorIs(t, r.Err, raft.ErrCatchUp)
	a.hold = false
	c.pass(2 * testHeartbeat)
	a.requireAllPlaced(5)
	f.requireAllPlaced(1)
}

func TestPausedLeaderReadsItsMessagesBeforeItFindsATransferFutile(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	var unread []raft.Message
	c.lose = func(m *raft.Message) bool {
		if m.To == "a" {
			unread = append(unread, *m)
		}
		return m.To == "a"
	}
	c.pass(testHeartbeat)
	c.now += SilentAfter * testElection

	a.Transfer(c.now, 1, "b")
	for _, m := range unread {
		a.Receive(c.now, m)
	}
	c.lose = nil
	c.settle()

	r, done := a.transferred(1)
	require.True(t, done)
	require.NoError(t, r.Err)
}

func TestTransferToAnyVoterEndsOnceNoneCanWin(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	c.member("e").crash()
	a := c.elect("a")
	c.settle()
	c.member("d").crash()
	c.breakFrom("d")
	c.lose = only[*message.TimeoutNow]
	id := a.transferTo("")
	c.pass(testHeartbeat)
	_, done := a.transferred(id)
	require.False(t, done, "three voters can elect a successor")

	c.member("c").crash()
	c.breakFrom("c")
	c.settle()
	r, done := a.transferred(id)
	require.True(t, done)
	require.ErrorIs(t, r.Err, raft.ErrNotElectable)
	require.ErrorContains(t, r.Err, "too many voters are down")
	require.False(t, r.Unknown)
}

func TestTransferToAnyVoterReplacesATargetThatHasGone(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.pass(testHeartbeat)
	c.lose = only[*message.TimeoutNow]
	id := a.transferTo("")
	c.settle()
	require.EqualValues(t, "c", a.leading.transfer.to)

	c.member("c").crash()
	c.breakFrom("c")
	c.lose = nil
	c.pass(2 * testHeartbeat)
	r, _ := a.transferred(id)
	require.Equal(t, Transferred{ID: id, To: "b"}, r)
}

func TestVoterThatHasReconnectedIsASuccessor(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	c.pass(testHeartbeat)
	c.breakFrom("b")
	c.pass(2 * testHeartbeat)
	require.NoError(t, a.hand("").Err)
}

func TestTransferTwice(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = only[*message.TimeoutNow]
	first, second, best := a.transferTo("c"), a.transferTo("c"), a.transferTo("")
	require.ErrorIs(t, a.hand("b").Err, raft.ErrTransferring)
	c.lose = nil
	c.pass(2 * testHeartbeat) // it is asked again
	for _, id := range []uint64{first, second, best} {
		r, done := a.transferred(id)
		require.True(t, done)
		require.Equal(t, Transferred{ID: id, To: "c"}, r)
	}
}

func TestTransferWonByAnotherMember(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.lose = func(m *raft.Message) bool { return m.To == "b" && only[*message.TimeoutNow](m) }
	id := a.transferTo("b")
	other := c.member("c")
	other.setRole(PreCandidate, "", nil)
	other.campaign(true, 0)
	c.settle()
	require.Equal(t, Leader, other.role)
	r, _ := a.transferred(id)
	require.ErrorIs(t, r.Err, raft.ErrNotElectable)
	require.Equal(t, raft.PeerID("c"), r.To)
}

func TestTransferWithoutANewLeaderIsUnknown(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	id := a.transferTo("b")
	c.lose = func(m *raft.Message) bool {
		r, ok := m.Body.(*message.RequestVoteReply)
		return ok && !r.Pre && m.To == "b"
	}
	c.settle()
	require.NotEqual(t, Leader, a.role, "it stepped down for b")
	c.lose = func(*raft.Message) bool { return true }
	require.LessOrEqual(t, a.NextDeadline(), c.now+2*testElection)
	c.pass(2 * testElection)
	r, done := a.transferred(id)
	require.True(t, done)
	require.True(t, r.Unknown)
	require.ErrorIs(t, r.Err, raft.ErrNoLeader)
}

func TestLateTimeoutNowIsIgnored(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	var late raft.Message
	c.lose = func(m *raft.Message) bool {
		if only[*message.TimeoutNow](m) {
			late = *m
		}
		return false
	}
	require.NoError(t, a.hand("b").Err)
	c.lose = nil
	b := c.member("b")
	require.NoError(t, b.hand("c").Err)
	require.Equal(t, raft.Term(3), b.term())
	for _, m := range c.members { // B110: a follower, the leader, and another member
		late.To = m.id
		m.Receive(c.now, late)
		m.pump()
	}
	late.Term, late.From, late.To = 3, "a", "b" // not of the leader
	b.Receive(c.now, late)
	c.settle()
	require.Equal(t, Leader, c.member("c").role)
	for _, m := range c.members {
		require.Equal(t, raft.Term(3), m.term())
	}
}

func TestRepeatedTimeoutNowCampaignsOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	a.transferTo("b")
	c.inFlight = append(c.inFlight, c.inFlight...)
	c.settle()
	b := c.member("b")
	require.Equal(t, Leader, b.role)
	require.Equal(t, raft.Term(2), b.term())
}

func TestLearnersIgnoreTimeoutNow(t *testing.T) {
	conf := raft.Configuration{Voters: peersOf("a", "n"), Learners: peersOf("l")}
	conf.Voters[1].Priority = raft.NeverLeader
	c := newClusterWith(t, nil, conf)
	c.elect("a")
	c.settle()
	for _, id := range []raft.PeerID{"l", "n"} {
		m := c.member(id)
		m.Receive(c.now, raft.Message{
			Cluster: "test", Group: "g", From: "a", To: id, Term: 1, Body: &message.TimeoutNow{},
		})
		c.settle()
		require.Equal(t, raft.Term(1), m.term())
		require.Equal(t, raft.PeerID("a"), m.leader)
	}
}

func TestTransferToAPeerThatInstalledASnapshot(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	f.snap = f.install.Meta
	f.Installed(c.now, f.snap, true)
	c.settle()
	require.NoError(t, a.hand("c").Err)
	f.propose("x")
	c.settle()
	require.Equal(t, []string{"x"}, f.commands())
}

// Nobody waits for the result of a transfer that the leader began by itself, so its end is silent.
func TestChangeGoesOnAsSoonAsATransferHasFailed(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.add("d").crash()
	a.change(edit(message.EditAdd, "d"))
	c.lose = only[*message.TimeoutNow]
	a.startTransfer("b")
	c.member("d").start()
	c.pass(testElection - testHeartbeat)
	require.Zero(t, a.leading.change.askedIn)

	c.now = a.leading.transfer.until
	a.advance(c.now) // without a Tick, whose heartbeats would cause another Take
	a.pump()
	require.NotZero(t, a.leading.change.askedIn, "the new voters are asked whether they are there")
}

// Only the voter of the second highest priority reaches that of the highest.
func TestHighestPriorityReachableByOnlyOneVoter(t *testing.T) {
	slow.Test(t)
	for _, priorities := range [][]int{
		{0, 0, 0, 0, 0}, {10, 5, 0, 0, 0}, {10, 0, 0, 0, 0}, {10, 5, 5, 5, 5},
	} {
		c := prioritized(t, priorities...)
		c.lose = cutBetween("a", "c", "d", "e")
		c.pass(5 * testElection)
		share, changes := c.use(300 * testElection)
		t.Logf("priorities %v: %.1f%% of commands committed", priorities, 100*share)
		require.Greater(t, share, 0.97)
		require.LessOrEqual(t, changes, 1)
	}
}

// b can't win, and asks for pre-votes before it raises the term.
func TestTransferToAnUnelectableMemberLeavesTheLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	a := c.elect("a")
	a.propose("x")
	c.settle()
	c.lose = cutBetween("b", "c", "d", "e")
	c.pass(3 * testHeartbeat)
	id := a.transferTo("b")
	c.pass(2 * testElection)
	r, done := a.transferred(id)
	require.True(t, done)
	require.ErrorIs(t, r.Err, raft.ErrCatchUp)
	require.Same(t, a, c.newestLeader())
	require.Equal(t, raft.Term(1), a.term())
}

// b can't write its vote, so it does not ask for any.
func TestTransferToAHungDiskLeavesTheLeader(t *testing.T) {
	for _, busy := range []bool{false, true} {
		c := newCluster(t, "a", "b", "c")
		a, b := c.elect("a"), c.member("b")
		a.propose("x")
		c.pass(3 * testHeartbeat)
		b.hold = true
		if busy { // with a write that does not finish
			a.propose("y")
			c.pass(3 * testHeartbeat)
		}
		a.transferTo("b")
		c.settle()
		c.pass(3 * testElection)
		require.Same(t, a, c.newestLeader())
		require.Equal(t, raft.Term(1), a.term())
		share, _ := c.use(10 * testElection)
		require.Greater(t, share, 0.99)

		b.hold = false
		b.finishWrites(len(b.writes))
		c.settle()
		c.pass(4 * testElection)
		share, changes := c.use(10 * testElection)
		require.Greater(t, share, 0.99)
		require.Zero(t, changes)
	}
}

// The message arrives when the leader has aborted the transfer.
func TestTimeoutNowAfterAFailedTransferIsIgnored(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	var late raft.Message
	c.lose = func(m *raft.Message) bool {
		asked := only[*message.TimeoutNow](m)
		if asked {
			late = *m
		}
		return asked
	}
	a.transferTo("b")
	c.pass(2 * testElection)
	// The leader's refusal is lost, too.
	c.lose = func(m *raft.Message) bool { return between(m, "a", "b") }
	b := c.member("b")
	b.Receive(c.now, late)
	c.settle()
	require.Equal(t, raft.Term(1), b.term())
	require.Same(t, a, c.newestLeader())
}

// The voter of the highest priority lags, and its disk hangs. Another one takes over at once.
func TestLaggingVoterIsNotTheSuccessor(t *testing.T) {
	c := prioritized(t, 0, 9, 0)
	a := c.elect("a")
	c.pass(3 * testHeartbeat)
	c.member("b").hold = true
	a.propose("x")
	c.settle()
	r := a.hand("")
	require.NoError(t, r.Err)
	require.Equal(t, raft.PeerID("c"), r.To)
}

// Of three voters a may not lead, a and c have the longest log, and b is behind. The others hear
// c, but c hears nobody. It asks a for pre-votes again and again, and a grants them.
func TestDeafMemberDoesNotPreventElections(t *testing.T) {
	c := prioritized(t, raft.NeverLeader, 0, 0)
	c.elect("c")
	c.settle()
	c.member("b").crash()
	c.member("c").propose("x")
	c.settle()
	c.member("b").start()
	c.lose = func(m *raft.Message) bool { return m.To == "c" }
	c.pass(50 * testElection)
	require.Equal(t, raft.PeerID("b"), c.newestLeader().id)
	require.Equal(t, []string{"x"}, c.member("b").commands())
}

// The target suspects the leader because the stream from it has ended.
func TestTransferSucceedsAfterTheStreamBroke(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.settle()
	c.lose = only[*message.RequestVoteReply]
	a.transferTo("b")
	b.StreamBroken(c.now, "a")
	for range 10 {
		b.Receive(c.now, raft.Message{
			Cluster: "test", Group: "g", From: "a", To: "b", Term: 1, Body: &message.TimeoutNow{},
		})
	}
	c.passBy(testElection/2, testElection/100)
	c.lose = nil
	c.pass(2 * testHeartbeat)
	require.Equal(t, Leader, b.role)
}
