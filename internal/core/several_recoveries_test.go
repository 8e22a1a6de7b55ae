package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// survivorsOfSeven returns a group of seven that is down. Its survivors a, b and c have the command "x", and those in ahead also
// have "y".
func survivorsOfSeven(t *testing.T, ahead ...raft.PeerID) *cluster {
	c := newCluster(t, "a", "b", "c", "d", "e", "f", "g")
	l := c.elect("g")
	l.propose("x")
	c.settle()
	for _, m := range c.members[:3] {
		m.crash()
	}
	c.startAll(ahead...)
	l.propose("y")
	c.pass(testElection)
	for _, m := range c.members {
		m.crash()
	}
	c.inFlight = nil
	return c
}

// recoveredThree recovers each of [survivorsOfSeven] with the voters a, b and c. The recovery of c has the highest term.
func recoveredThree(t *testing.T, ahead ...raft.PeerID) *cluster {
	c := survivorsOfSeven(t, ahead...)
	for i, m := range c.members[:3] {
		m.hard.Term += raft.Term(i) * ResetSkip
		m.start()
		require.NoError(t, m.ResetPeers(c.now, peersOf("a", "b", "c")))
		m.pump()
		m.crash()
	}
	c.inFlight = nil
	return c
}

func TestLongestRecoveredLogWinsBesideAnAbsentVoter(t *testing.T) {
	c := recoveredThree(t, "a")
	c.startAll("a", "c")
	c.pass(12 * testElection)
	require.Equal(t, []string{"x", "y"}, c.leader().commands())
}

// b and c get no majority until the longest log starts.
func TestLongestRecoveredLogWinsHoweverLongTheOthersHaveWaited(t *testing.T) {
	c := recoveredThree(t, "a")
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.RequestVoteReply)
		return ok && b.Granted
	}
	c.startAll("b", "c")
	c.pass(50 * testElection)
	c.lose = nil
	c.startAll("a")
	c.pass(12 * testElection)
	require.Equal(t, []string{"x", "y"}, c.leader().commands())
}

// Only c gets to ask for pre-votes, so that it would win if a and b granted them.
func TestLateSurvivorNeverWins(t *testing.T) {
	c := recoveredThree(t, "c")
	c.startAll("a", "b")
	c.leaderWithin(12 * testElection).propose("new")
	c.pass(testElection)

	c.lose = func(m *raft.Message) bool { return m.From != "c" && only[*message.RequestVote](m) }
	c.startAll("a", "b", "c")
	c.pass(50 * testElection)
	require.Empty(t, c.leaders())

	c.lose = nil
	c.pass(5 * testElection)
	require.Equal(t, []string{"x", "new"}, c.leader().commands())
	require.Equal(t, c.leader().id, c.member("c").Status().ContradictedBy)
}

// c has won its pre-votes, although the others have one more entry, as when that entry arrives late.
func TestLateVotesElectNoRecoveredSurvivor(t *testing.T) {
	c := recoveredThree(t, "a", "b")
	c.startAll("a", "b", "c")
	late := c.member("c")

	late.setRole(PreCandidate, "", nil)
	late.campaign(false, 0)
	c.settle()

	require.NotEqual(t, Leader, late.role)
	c.pass(10 * testElection)
	require.Equal(t, []string{"x", "y"}, late.commands())
}

// Voters of other releases subtract that entry, so it is a part of the wire format.
func TestRequestForAVoteCountsTheRecoveryAsOneOldEntry(t *testing.T) {
	c := recoveredThree(t)
	c.startAll("a", "b", "c")
	before := c.member("a").log.LastLed()
	var named []raft.LogID
	c.lose = func(m *raft.Message) bool {
		if b, ok := m.Body.(*message.RequestVote); ok && !b.Pre {
			named = append(named, b.Last)
		}
		return false
	}
	c.leaderWithin(8 * testElection)
	require.NotEmpty(t, named)
	for _, last := range named {
		require.Equal(t, raft.LogID{Term: before.Term, Index: before.Index + 1}, last)
	}
}

// recover restarts a member, and gives it a forced recovery with the given voters.
func (m *member) recover(voters ...raft.PeerID) {
	m.restart()
	require.NoError(m.c.t, m.ResetPeers(m.c.now, peersOf(voters...)))
	m.pump()
}

// leadAlone gives a member a recovery in which it is the only voter, lets it lead, and stops it.
func (m *member) leadAlone(commands ...string) {
	m.recover(m.id)
	m.c.pass(2 * testElection)
	require.Equal(m.c.t, Leader, m.role)
	for _, command := range commands {
		m.propose(command)
	}
	m.c.settle()
	m.crash()
}

func TestStatusNamesALongerRecoveredLogThatCannotWin(t *testing.T) {
	c := recoveredThree(t, "a")
	a, b := c.member("a"), c.member("b")
	a.recover("a", "f", "g")
	c.startAll("b", "c")
	c.pass(5 * testElection)
	require.Empty(t, b.Status().RefusingRecovery, "a may still win")

	c.pass(20 * testElection)
	require.Empty(t, c.leaders())
	require.Equal(t, []raft.PeerID{"a"}, b.Status().RefusingRecovery)
	require.False(t, b.Status().Removed)

	require.NoError(t, a.ResetPeers(c.now, peersOf("a", "b", "c")))
	c.pass(12 * testElection)
	require.Equal(t, []string{"x", "y"}, b.commands())
	require.Empty(t, b.Status().RefusingRecovery)
}

// Another library's formats can't name a recovery, and its refusal must not look like that of a bootstrap.
func TestStatusNamesARefusedRecoveryThatHasNoName(t *testing.T) {
	c := survivorsOfSeven(t, "a")
	for _, m := range c.members {
		m.adjust = func(o *Options) { o.Foreign = true }
	}
	b := c.member("b")
	b.recover("a", "b", "c")
	c.startAll("a", "c")

	c.pass(25 * testElection)

	require.Equal(t, []raft.PeerID{"a"}, b.Status().RefusingRecovery)
	require.Empty(t, b.Status().Refusing)
}

// The first attempt gives c a last entry of a high term.
func TestAbandonedRecoveryWinsOnlyIfNoLogWasLonger(t *testing.T) {
	for name, ahead := range map[string][]raft.PeerID{"equal logs": nil, "a longer log": {"a"}} {
		t.Run(name, func(t *testing.T) {
			c := survivorsOfSeven(t, ahead...)
			again := c.member("c")
			again.leadAlone("alone")
			again.recover("a", "b", "c")
			c.startAll("a", "b")

			c.pass(30 * testElection)

			if ahead == nil {
				require.Equal(t, []string{"x", "alone"}, c.member("a").commands())
			} else {
				require.Empty(t, c.leaders())
				require.Equal(t, ahead, again.Status().RefusingRecovery)
			}
		})
	}
}

func TestAbandonedRecoveryNeverBeatsTheRecoveredGroup(t *testing.T) {
	c := recoveredThree(t)
	late := c.member("c")
	late.leadAlone()
	late.recover("a", "b", "c")
	late.crash()
	c.inFlight = nil
	c.startAll("a", "b")
	c.leaderWithin(12 * testElection).propose("new")
	c.pass(testElection)

	c.lose = func(m *raft.Message) bool { return m.From != "c" && only[*message.RequestVote](m) }
	c.startAll("a", "b", "c")
	c.pass(50 * testElection)
	require.Empty(t, c.leaders())
	require.ElementsMatch(t, []raft.PeerID{"a", "b"}, late.Status().RefusingRecovery)

	c.lose = nil
	c.pass(5 * testElection)
	require.Equal(t, []string{"x", "new"}, late.commands())
}

// The first leader fails before it has replicated anything, and the others elect a leader under another recovery.
func TestLeaderOfAnUncommittedRecoveryFollowsAnother(t *testing.T) {
	c := recoveredThree(t)
	c.lose = only[*message.AppendEntries]
	c.startAll("a", "b", "c")
	first := c.leaderWithin(8 * testElection)
	first.Propose(c.now, []Proposal{{ID: 1, Data: []byte("lost")}})
	first.pump()
	first.crash()
	c.lose = nil
	c.leaderWithin(20 * testElection).propose("new")

	first.start()
	c.pass(5 * testElection)

	require.Equal(t, []string{"x", "new"}, first.commands())
}

// A later leader has replaced the command of a, so the second recovery can prove that it was never committed.
func TestSecondRecoveryReplacesTheEntriesOfADeposedLeader(t *testing.T) {
	c := recovered(t, 3, "a", "b", "c", "d", "e", "f", "g")
	deposed := c.leader()
	c.lose = func(*raft.Message) bool { return true }
	deposed.propose("lost")
	c.settle()
	deposed.crash()
	c.lose = nil
	next := c.leaderWithin(10 * testElection)
	c.pass(testElection)
	for _, m := range c.members {
		m.crash()
	}

	deposed.start()
	next.recover(next.id, deposed.id)
	c.pass(10 * testElection)

	require.Equal(t, []string{"x", "new"}, deposed.commands())
}

// c starts after the election, and has forgotten its commit index.
func TestLateVoterStaysOutOfAFirstRecoveryOnlyWithALongerLog(t *testing.T) {
	for name, ahead := range map[string][]raft.PeerID{"longer": {"c"}, "equal": nil, "shorter": {"a"}} {
		t.Run(name, func(t *testing.T) {
			c := survivorsOfSeven(t, ahead...)
			late := c.member("c")
			c.startAll("a", "b")
			c.member("a").recover("a", "b", "c")
			c.leaderWithin(12 * testElection).propose("new")
			c.pass(testElection)

			late.start()
			last := late.log.Last()
			c.pass(5 * testElection)

			if name == "longer" {
				require.Equal(t, last, late.log.Last())
				require.Equal(t, c.leader().id, late.Status().ContradictedBy)
			} else {
				require.Equal(t, c.leader().commands(), late.commands())
			}
		})
	}
}

// The logs first differ at an entry that is older than the other survivor's command, as in Figure 8 of the paper. Only the next
// entry of the recovered log proves that this command was never committed.
func TestFirstRecoveryReplacesTheEntriesOfADeposedLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	a, b := c.elect("a"), c.member("b")
	a.propose("x")
	c.settle()
	c.lose = only[*message.AppendEntries]
	for _, m := range []*member{a, b} {
		if m == b {
			c.elect("b")
		}
		m.propose("of " + string(m.id))
		c.settle()
		m.crash()
	}
	a.start()
	c.elect("a")
	for _, m := range c.members {
		m.crash()
	}
	c.inFlight, c.lose = nil, nil

	c.startAll("a", "b")
	a.recover("a", "b")
	c.pass(10 * testElection)

	require.Equal(t, []string{"x", "of a"}, b.commands())
}
