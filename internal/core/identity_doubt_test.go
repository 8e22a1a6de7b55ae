package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func strict(o *Options) { o.StrictMembership = true }

// replace swaps a voter for a new one, and switches the old one off.
func (c *cluster) replace(old, fresh raft.PeerID) {
	c.add(fresh)
	c.leader().must(edit(message.EditAdd, fresh))
	c.leader().must(edit(message.EditRemove, old))
	c.member(old).crash()
	c.pass(2 * testHeartbeat)
}

// lie lets a peer that is no member claim to lead, with every heartbeat for twenty timeouts.
func (m *member) lie(liar raft.PeerID) {
	for range 20 * testElection / testHeartbeat {
		m.from(liar, 1000, &message.RequestVote{Last: raft.LogID{Term: 999, Index: 999}})
		m.from(liar, 1000, &message.Heartbeat{Round: 1})
		m.c.pass(testHeartbeat)
	}
}

func TestMajorityElectsAVoterThatOthersHaveNeverSeen(t *testing.T) {
	for name, w := range map[string]struct{ voters, away, lost []raft.PeerID }{
		"one of three": {[]raft.PeerID{"a", "b", "x"}, []raft.PeerID{"b"}, []raft.PeerID{"a"}},
		"two of five, which answer each other": {
			[]raft.PeerID{"a", "b", "c", "d", "x"}, []raft.PeerID{"b", "c"}, []raft.PeerID{"a", "d"},
		},
	} {
		for _, restarts := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				c := newCluster(t, w.voters...)
				c.elect("a")
				c.pass(2 * testHeartbeat)
				for _, id := range w.away {
					c.member(id).crash()
				}
				c.replace("x", "new")
				c.leader().propose("acknowledged")
				c.pass(2 * testHeartbeat)
				for _, id := range w.lost {
					c.member(id).crash()
				}
				for _, id := range w.away {
					if c.member(id).down = false; restarts { // else it was only cut off
						c.member(id).start()
					}
				}
				c.pass(12 * testElection)
				require.Equal(t, []string{"acknowledged"}, c.member("b").commands())
				require.Equal(t, raft.PeerID("new"), c.member("b").Status().AcceptedUnknown)
			})
		}
	}
}

// A wiped voter has nothing newer either, but that says nothing about the group.
func TestVoterWithoutItsDataDisprovesNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "x")
	c.elect("a")
	c.pass(2 * testHeartbeat)
	b, a := c.member("b"), c.member("a")
	first := a.stored[0]
	b.crash()
	c.replace("x", "new")
	c.leader().propose("acknowledged")
	c.pass(2 * testHeartbeat)
	a.wipe()
	a.stored = []raft.Entry{first}
	a.restart()
	b.start()
	c.pass(12 * testElection)
	require.Equal(t, []string{"acknowledged"}, b.commands())
}

func TestDeposedLeaderLearnsAConfigurationAtALowerIndex(t *testing.T) {
	c := newClusterOf(t, strict, "a", "b", "c")
	old := c.elect("a")
	c.pass(2 * testHeartbeat)
	c.lose = func(m *raft.Message) bool { return m.From == "a" || m.To == "a" }
	old.fill(100)
	old.appendConfiguration(old.configuration().Clone())
	c.pass(5 * testElection)
	c.add("d")
	c.leader().must(edit(message.EditAdd, "d"))
	c.leader().Transfer(c.now, 1, "d")
	c.pass(testElection)
	require.Equal(t, raft.PeerID("d"), c.leader().id)
	require.Less(t, c.leader().configuration().Index, old.configuration().Index)

	c.lose = nil
	c.pass(testElection)
	require.Equal(t, raft.PeerID("d"), old.leader)
}

func TestUnknownPeerIsRefusedWhileAVoterWithALeaderAnswers(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	c.elect("a")
	c.pass(2 * testHeartbeat)
	c.lose = func(m *raft.Message) bool {
		return m.From == "e" && m.To != "d" || m.To == "e" && m.From != "d"
	}
	e := c.member("e")
	e.lie("z")
	require.Equal(t, raft.Term(1), e.term())
	require.Empty(t, e.Status().AcceptedUnknown)
}

func TestUnknownPeerIsRefusedWhileAQuorumAnswers(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.pass(2 * testHeartbeat)
	c.member("a").crash()
	c.lose = func(m *raft.Message) bool { // so they elect nobody
		_, vote := m.Body.(*message.RequestVote)
		return vote
	}
	b := c.member("b")
	b.lie("z")
	require.Equal(t, raft.Term(1), b.term())
	require.Empty(t, b.Status().AcceptedUnknown)
}

func TestUnknownPeerIsRefusedAgainOnceTheVotersAreBack(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.pass(2 * testHeartbeat)
	c.member("a").crash()
	c.member("c").crash()
	b := c.member("b")
	knock := func() {
		b.from("z", 9, &message.RequestVote{Pre: true})
		c.pass(testHeartbeat)
	}
	for range 8 * testElection / testHeartbeat {
		knock()
	}
	require.True(t, b.acceptsAsVoter("z"))
	c.member("c").start()
	knock()
	knock()
	require.False(t, b.acceptsAsVoter("z"))
}

// The answers to its question may be waiting in its socket.
func TestPauseDoesNotEndThePeerCheck(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	b := c.member("b")
	for range 2 {
		c.now += 100 * testElection
		b.from("z", 2, &message.Heartbeat{Round: 1})
		b.from("z", 2, &message.Heartbeat{Round: 2})
	}
	require.Equal(t, raft.Term(1), b.term())
}

// A voter of an older release does not say the term of its configuration.
func TestOlderVoterConfirmsByIndex(t *testing.T) {
	c := newClusterOf(t, strict, "a", "b", "c")
	c.elect("a")
	c.settle()
	b := c.member("b")
	sent := raft.Configuration{Index: b.configuration().Index - 1, Voters: peersOf("a", "z")}
	b.from("a", 9, &message.Members{Configuration: sent})
	require.False(t, b.acceptsAsVoter("z"))
	sent.Index += 2
	b.from("a", 9, &message.Members{Configuration: sent})
	require.True(t, b.acceptsAsVoter("z"))
}
