package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// prioritized returns members a, b, c... with these priorities.
func prioritized(t *testing.T, priorities ...int) *cluster {
	var conf raft.Configuration
	for n, p := range priorities {
		peer := peersOf(raft.PeerID(rune('a' + n)))[0]
		peer.Priority = p
		conf.Voters = append(conf.Voters, peer)
	}
	return newClusterWith(t, nil, conf)
}

func TestHighestPriorityLeads(t *testing.T) {
	for _, seed := range []uint64{1, 2, 3, 4, 5} {
		c := prioritized(t, 40, 40, 100)
		for n, m := range c.members {
			m.adjust = func(o *Options) { o.Seed = seed<<8 | uint64(n) }
			m.start()
		}
		c.pass(3 * testElection)
		require.Equal(t, raft.PeerID("c"), c.leader().id)
		require.Equal(t, raft.Term(1), c.leader().term(), "the others leave the first election to it")
		c.pass(20 * testElection)
		require.Equal(t, raft.Term(1), c.leader().term())
	}
}

func TestHighestPriorityTakesOverAgainWithoutLosses(t *testing.T) {
	c := prioritized(t, 10, 20, 30)
	c.pass(4 * testElection)
	top := c.leader()
	require.Equal(t, raft.PeerID("c"), top.id)
	top.propose("x")
	c.settle()
	top.crash()
	c.pass(6 * testElection)
	second := c.leader()
	require.Equal(t, raft.PeerID("b"), second.id)
	second.propose("y")
	c.settle()
	second.crash()
	top.start()
	c.pass(6 * testElection)
	require.Equal(t, []string{"x", "y"}, c.leader().commands(), "c lacks y, and can't win before a")
	placed := 0
	for range 4 * 10 {
		l := c.leader()
		l.propose("z")
		c.pass(testHeartbeat)
		if p := l.placed[len(l.placed)-1]; p.Err == nil {
			placed++
		} else {
			require.ErrorIs(t, p.Err, raft.ErrTransferring)
		}
	}
	require.Equal(t, raft.PeerID("c"), c.leader().id)
	second.start()
	c.pass(5 * testElection)
	require.Equal(t, raft.PeerID("c"), c.leader().id)
	for _, m := range c.members {
		require.Len(t, m.commands(), 2+placed, "every command that was placed")
	}
	require.Greater(t, placed, 30)
}

func TestLowerPrioritiesTakeOverInOrder(t *testing.T) {
	c := prioritized(t, 1, 2, 3, 4, 5)
	for n := 4; n >= 2; n-- {
		c.pass(8 * testElection)
		l := c.leader()
		require.Equal(t, c.members[n].id, l.id)
		l.crash()
	}
}

func TestNeverLeaderNeverLeads(t *testing.T) {
	c := prioritized(t, raft.NeverLeader, 0, 0)
	never := c.member("a")
	c.pass(3 * testElection)
	for range 2 {
		l := c.leader()
		require.NotSame(t, never, l)
		l.propose("x")
		c.settle()
		l.crash()
		c.pass(5 * testElection)
		require.Equal(t, Follower, never.role, "not even when no other member is up")
		if c.member("b").down && c.member("c").down {
			break
		}
	}
	c.pass(50 * testElection)
	require.Equal(t, Follower, never.role)
	require.Equal(t, never.term(), max(c.member("b").term(), c.member("c").term()))
}

// Two of three members are left, and only the one that may not lead has the last committed
// entry. It leads until the other one has it, too.
func TestNeverLeaderWithTheLongestLogLeadsForAMoment(t *testing.T) {
	c := prioritized(t, raft.NeverLeader, 0, 0)
	never := c.member("a")
	c.pass(3 * testElection)
	l := c.leader()
	behind := c.member("b")
	if l == behind {
		behind = c.member("c")
	}
	behind.crash()
	l.propose("x")
	c.settle()
	require.Equal(t, []string{"x"}, l.commands())
	l.crash()
	behind.start()
	c.pass(4 * testElection)
	require.Equal(t, Follower, never.role, "another member may come back")
	c.pass(12 * testElection)
	require.Same(t, behind, c.leader())
	require.Equal(t, []string{"x"}, behind.commands())
	term := behind.term()
	c.pass(20 * testElection)
	require.Equal(t, term, behind.term())
}

// Only the voter of the lowest priority is left to lead, and it defers to five others. It may be
// started long after the voters with NeverLeader, which must still leave it its turn.
func TestNeverLeaderWaitsForEveryOtherVoter(t *testing.T) {
	const never = raft.NeverLeader
	for _, restarts := range []bool{false, true} {
		c := prioritized(t, 6, 5, 4, 3, 2, 1, never, never, never, never, never)
		c.pass(3 * testElection)
		last, asked := c.member("f"), false
		c.lose = func(m *raft.Message) bool {
			_, asks := m.Body.(*message.RequestVote)
			asked = asked || (asks && m.From > last.id)
			return false
		}
		for _, m := range c.members[:5] {
			m.crash()
		}
		if restarts {
			last.crash()
			c.pass(20 * testElection)
			last.start()
		}
		term := last.term()
		c.pass(5 * testElection)
		require.Equal(t, restarts, asked, "nobody is asked before its turn")
		c.pass(15 * testElection)
		require.Same(t, last, c.leader())
		require.Equal(t, term+1, last.term(), "nobody has led in between")
	}
}

// Its log is the longest. If it did not wait, it would win whenever its challengers split the vote.
func TestLeaderThatWasBlockedDefersToEveryPriority(t *testing.T) {
	for _, priorities := range [][]int{{0, 0, 0}, {3, 2, 2}, {3, 2, 1}, {1, 2, 3}} {
		c := prioritized(t, priorities...)
		c.pass(3 * testElection)
		blocked := c.member("a")
		blocked.rememberBlockage(true)
		for _, m := range c.members[1:] {
			require.Greater(t, blocked.priorityDelay(), m.priorityDelay(), priorities)
		}
	}
}

func TestLeaderThatBecomesNeverLeaderHandsOver(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.must(message.Edit{
		Kind: message.EditPriority, Peers: []raft.Peer{{ID: "a", Priority: raft.NeverLeader}},
	})
	c.pass(2 * testElection)
	require.NotEqual(t, raft.PeerID("a"), c.leader().id)
	l := c.leader()
	require.Equal(t, raft.Term(2), l.term())
	c.pass(20 * testElection)
	require.Same(t, l, c.leader())
}

func TestRaisedPriorityMovesLeadership(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.must(message.Edit{Kind: message.EditPriority, Peers: []raft.Peer{{ID: "b", Priority: 7}}})
	c.pass(2 * testElection)
	require.Equal(t, raft.PeerID("b"), c.leader().id)
	c.leader().must(edit(message.EditRemove, "b"))
	c.settled(voters("a", "c"))
}

func TestAutomaticTransferBacksOffAfterAFailure(t *testing.T) {
	c := prioritized(t, 0, 9, 0)
	c.lose = only[*message.TimeoutNow]
	c.member("b").crash()
	c.pass(6 * testElection)
	l := c.leader()
	c.member("b").start()
	refused := 0
	for range 110 {
		l.propose("x")
		c.pass(testHeartbeat)
		if l.placed[len(l.placed)-1].Err != nil {
			refused++
		}
	}
	require.Equal(t, Leader, l.role)
	require.NotZero(t, refused)
	require.LessOrEqual(t, refused, 12, "one attempt in eleven election timeouts")
	c.lose = nil
	c.pass(12 * testElection)
	require.Equal(t, raft.PeerID("b"), c.leader().id)
}

// The first voter that it asks can't take over, and another one can.
func TestLeaderWithoutRoomAsksOneVoterAfterTheOther(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.pass(2 * testElection)
	first := a.successor()
	c.lose = func(m *raft.Message) bool { return m.To == first && only[*message.TimeoutNow](m) }
	a.fillDisk()
	c.pass(4 * testElection)
	require.NotEqual(t, Leader, a.role)
	require.NotEqual(t, first, c.leader().id)
}

// An operator wants the leader to stay, for instance to examine the voter of higher priority.
func TestAutomaticTransferBacksOffAfterACancellation(t *testing.T) {
	c := prioritized(t, 0, 10, 0)
	c.lose = only[*message.TimeoutNow]
	a := c.elect("a")
	for a.leading.transfer.to == "" {
		c.pass(testHeartbeat)
	}
	require.Equal(t, raft.PeerID("a"), a.hand("a").To)
	c.lose = nil
	c.pass(c.member("a").times.autoTransferPause - testElection)
	require.Equal(t, Leader, a.role)
	c.pass(2 * testElection)
	require.Equal(t, Leader, c.member("b").role)
}

// An operator has raised the election timeout during an incident, and lowers it afterwards.
func TestPauseOfAutomaticTransfersShrinksWithTheElectionTimeout(t *testing.T) {
	c := prioritized(t, 0, 10, 0)
	c.lose = only[*message.TimeoutNow]
	a := c.elect("a")
	for a.leading.transfer.to == "" {
		c.pass(testHeartbeat)
	}
	usual, raised := a.Timeouts(), a.Timeouts()
	raised.Election *= 30
	a.SetTimeouts(c.now, raised)
	require.Equal(t, raft.PeerID("a"), a.hand("a").To)
	c.lose = nil
	a.SetTimeouts(c.now, usual)
	c.pass(a.times.autoTransferPause - testElection)
	require.Equal(t, Leader, a.role)
	c.pass(2 * testElection)
	require.Equal(t, Leader, c.member("b").role)
}

func TestWithoutPrioritiesNothingChanges(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool {
		require.False(t, only[*message.TimeoutNow](m))
		return false
	}
	c.pass(30 * testElection)
	require.Same(t, a, c.leader())
	require.Equal(t, raft.Term(1), a.term())
	a.crash()
	c.pass(2*testElection + 2*testHeartbeat)
	require.Equal(t, raft.Term(2), c.leader().term(), "no member defers to another")
}
