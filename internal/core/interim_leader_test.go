package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Lag makes the election timer longer, and with it the time between two grants.
func TestInterimLeaderIsElectedInAnOverloadedHost(t *testing.T) {
	for _, lag := range []time.Duration{0, testElection / 2, 2 * testElection} {
		h := newHosts(t, nil)
		leader, others := h.roles()
		for _, m := range others {
			h.turn(leader).must(message.Edit{
				Kind: message.EditPriority, Peers: []raft.Peer{{ID: m.id, Priority: raft.NeverLeader}},
			})
		}
		h.run(3 * testElection)
		for _, m := range h.members {
			h.levels[m.id] = liveness.Levels{Lag: lag}
		}
		term := leader.term()
		h.kill(leader)
		leader.wipe()
		h.turn(leader).pump()
		h.run(80 * testElection)
		next, _ := h.roles()
		require.Same(t, leader, next)
		require.Greater(t, next.term(), term+1, "another has led in between")
	}
}

func TestNobodyLooksForIdleVotersOfOtherLibraries(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		c := prioritized(t, 0, raft.NeverLeader, raft.NeverLeader)
		c.pass(3 * testElection)
		for _, m := range c.members[1:] {
			m.o.Foreign = foreign
		}
		asked := false
		c.lose = func(m *raft.Message) bool {
			_, asks := m.Body.(*message.RequestVote)
			asked = asked || (asks && m.From != "a")
			return m.From == "a" || m.To == "a"
		}
		c.pass(10 * testElection)
		require.Equal(t, !foreign, asked)
	}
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
