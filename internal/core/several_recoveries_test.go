package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// recoveredThree returns a group of seven, whose survivors a, b and c are each recovered with the voters a, b and c, and are
// down. All three have the command "x", and those in ahead also have "y". The recovery of c has the highest term.
func recoveredThree(t *testing.T, ahead ...raft.PeerID) *cluster {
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
	c.pass(5 * resetPatience * testElection)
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
	c.pass(5 * resetPatience * testElection)
	require.Empty(t, c.leaders())

	c.lose = nil
	c.pass(5 * testElection)
	require.Equal(t, []string{"x", "new"}, c.member("c").commands())
}

// c campaigns, and its requests for votes arrive only after the others have elected a leader and restarted.
func TestLateVotesElectNoRecoveredSurvivor(t *testing.T) {
	for name, noticed := range map[string]bool{"c has noticed the other recoveries": true, "it has not": false} {
		t.Run(name, func(t *testing.T) {
			c := recoveredThree(t)
			c.startAll("a", "b")
			c.leaderWithin(12 * testElection).propose("new")
			c.pass(testElection)
			c.startAll("a", "b", "c")
			late := c.member("c")
			if noticed {
				late.founding.recovered = []recoveredVoter{{id: "a"}, {id: "b"}}
			}

			late.setRole(PreCandidate, "", nil)
			late.campaign(false, 0)
			c.settle()

			require.NotEqual(t, Leader, late.role)
			c.pass(10 * testElection)
			require.Equal(t, []string{"x", "new"}, late.commands())
		})
	}
}

// A voter of release 14 grants a real vote only for a log that is longer than its own was before its recovery.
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

// The voter that has refused once, only to make the candidate ask again, is lost.
func TestFirstRefusalOfARecoveredVoterBlocksNobody(t *testing.T) {
	c := recoveredThree(t)
	c.startAll("b", "c")
	b, first := c.member("b"), c.member("c")
	first.Tick(first.electionAt())
	c.now = first.now
	c.lose = func(m *raft.Message) bool { return m.From == "b" && only[*message.RequestVote](m) }
	c.settle()
	require.NotNil(t, first.recoveredVoter("b"))
	b.crash()
	c.lose = func(m *raft.Message) bool { return m.From == "a" && only[*message.RequestVote](m) }
	c.startAll("a")
	require.Same(t, first, c.leaderWithin(12*testElection))
}

// actLikeRelease13 keeps the given members from noticing the recoveries of the others.
func (c *cluster) actLikeRelease13(ids ...raft.PeerID) {
	c.lose = func(m *raft.Message) bool {
		if slices.Contains(ids, m.To) && len(c.leaders()) == 0 {
			m.Envelope.Recovered = 0
		}
		return false
	}
}

// Among members of release 13, the highest term wins, which is that of c. No mixed group may keep less than c has.
func TestRecoveredSurvivorsBesideAnEarlierRelease(t *testing.T) {
	type ids = []raft.PeerID
	for name, test := range map[string]struct {
		old, ahead, absent ids
		keepsAll           bool
	}{
		"a shorter log with a lower term":     {old: ids{"a"}, ahead: ids{"c"}, keepsAll: true},
		"that, and a voter is absent":         {old: ids{"a"}, ahead: ids{"c"}, absent: ids{"b"}, keepsAll: true},
		"two shorter logs with lower terms":   {old: ids{"a", "b"}, ahead: ids{"c"}, keepsAll: true},
		"one is as long, and one is shorter":  {old: ids{"a", "b"}, ahead: ids{"a", "c"}, keepsAll: true},
		"a term between two longer logs":      {old: ids{"b"}, ahead: ids{"a", "c"}, keepsAll: true},
		"a longer log with a lower term":      {old: ids{"a"}, ahead: ids{"a"}, keepsAll: true},
		"a longer log with a higher term":     {old: ids{"c"}, ahead: ids{"c"}, keepsAll: true},
		"a shorter log with a higher term":    {old: ids{"c"}, ahead: ids{"a"}},
		"each member is refused by one other": {old: ids{"b"}, ahead: ids{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := recoveredThree(t, test.ahead...)
			c.actLikeRelease13(test.old...)
			c.startAll(slices.DeleteFunc(ids{"a", "b", "c"}, func(id raft.PeerID) bool { return slices.Contains(test.absent, id) })...)

			l := c.leaderWithin(3 * resetPatience * testElection)

			if test.keepsAll {
				require.Contains(t, test.ahead, l.id)
			}
		})
	}
}

// resetInVain gives a survivor another recovery, with voters that are gone.
func (m *member) resetInVain() {
	m.start()
	require.NoError(m.c.t, m.ResetPeers(m.c.now, peersOf(m.id, "f", "g")))
	m.pump()
}

// The earlier release can't win, and never asks c for its vote.
func TestSecondRecoveryWinsBesideAnEarlierRelease(t *testing.T) {
	for name, upgrades := range map[string]bool{"it stays": false, "it is upgraded meanwhile": true} {
		t.Run(name, func(t *testing.T) {
			c := recoveredThree(t, "c")
			c.actLikeRelease13("a")
			c.member("a").resetInVain()
			longest := c.member("c")
			longest.hard.Term += 2 * ResetSkip
			longest.start()

			require.NoError(t, longest.ResetPeers(c.now, peersOf("a", "c")))
			if upgrades {
				c.pass(testElection)
				end := c.now + 2*resetPatience*testElection
				for !longest.recoveredVoter("a").countsEntry {
					require.Less(t, c.now, end, "c never counts its entry")
					c.pass(testHeartbeat)
				}
				c.lose = nil
				c.startAll("a")
			}

			require.Same(t, longest, c.leaderWithin(3*resetPatience*testElection))
		})
	}
}

func TestStatusNamesALongerRecoveredLogThatCannotWin(t *testing.T) {
	c := recoveredThree(t, "a")
	a, b := c.member("a"), c.member("b")
	a.resetInVain()
	c.startAll("b", "c")
	c.pass(resetPatience / 2 * testElection)
	require.Empty(t, b.Status().RecoveredAhead, "a may still win")

	c.pass(2 * resetPatience * testElection)
	require.Empty(t, c.leaders())
	require.Equal(t, []raft.PeerID{"a"}, b.Status().RecoveredAhead)
	require.False(t, b.Status().Removed)

	require.NoError(t, a.ResetPeers(c.now, peersOf("a", "b", "c")))
	c.pass(12 * testElection)
	require.Equal(t, []string{"x", "y"}, b.commands())
	require.Empty(t, b.Status().RecoveredAhead)
}
