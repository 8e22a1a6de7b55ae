package core

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// moveTo restarts a member at another address, and returns the edit that says so.
func (m *member) moveTo(addr string) message.Edit {
	m.addr = addr
	m.restart()
	return message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: m.id, Addr: addr}}}
}

func TestOldNumberStopsCountingAfterAMove(t *testing.T) {
	for _, ids := range [][]raft.PeerID{{"a", "b"}, {"a", "b", "c"}} {
		c := newCluster(t, ids...)
		a, b := c.elect("a"), c.member("b")
		for _, addr := range []string{"b:2", "b:1"} {
			old := b.incarnation()
			a.must(b.moveTo(addr))
			c.pass(5 * testHeartbeat)
			for _, m := range c.members {
				require.False(t, m.configuration().Counts("b", old))
				require.Equal(t, b.hard.Incarnation, m.configuration().Incarnation("b"))
				require.Empty(t, m.configuration().Moved)
			}
		}
		require.Equal(t, raft.Term(1), a.term())
	}
}

func TestMovedLeaderListsItsNumberOnceThatIsDurable(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	old := a.incarnation()
	a.change(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "a", Addr: "a:2"}}})
	c.lose = func(*raft.Message) bool {
		if len(c.member("b").configuration().Moved) > 0 {
			a.hold, a.addr = true, "a:2"
		}
		return false
	}
	c.pass(3 * testHeartbeat)
	c.lose = nil
	require.NotEqual(t, old, a.incarnation())
	require.Equal(t, old, a.configuration().Incarnation("a"))
	a.hold = false
	a.finishWrites(len(a.writes))
	c.pass(3 * testHeartbeat)
	require.Equal(t, a.hard.Incarnation, c.member("b").configuration().Incarnation("a"))
	require.NotEqual(t, old, a.hard.Incarnation)
}

// The leader dies for good after any number of messages, and the moved voter is needed.
func TestMoveNeverCostsTheVote(t *testing.T) {
	for n, renewed := 0, false; !renewed; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c := newCluster(t, "a", "b", "c")
			a, b := c.elect("a"), c.member("b")
			old := b.incarnation()
			b.crash()
			a.must(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "b", Addr: "b:2"}}})
			b.moveTo("b:2")
			left := n
			c.lose = func(m *raft.Message) bool {
				left--
				return left < 0 && (m.From == "a" || m.To == "a")
			}
			c.pass(2 * testElection)
			renewed = !c.member("c").configuration().Counts("b", old)
			a.crash()
			b.restart()
			c.pass(10 * testElection)
			c.leader().propose("x")
			c.pass(testElection)
			require.Equal(t, []string{"x"}, b.commands())
			require.False(t, b.configuration().Counts("b", old))
		})
		require.False(t, t.Failed() || n > 200)
	}
}

func TestMoveChangesNoNumberBesideAnOlderRelease(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.lose = func(m *raft.Message) bool {
		if m.From == "c" {
			m.Envelope.Understands = envelope.Revision1
		}
		return false
	}
	a, b := c.elect("a"), c.member("b")
	old := b.incarnation()
	a.must(b.moveTo("b:2"))
	c.pass(3 * testElection)
	require.Equal(t, old, b.incarnation())
	require.Empty(t, a.configuration().Moved)
}

func TestOnlyASuccessorCountsInsteadOfTheListedNumber(t *testing.T) {
	const listed = 0x1111_2222_3333_4444
	conf := raft.Configuration{Incarnations: []raft.Incarnation{{ID: "a", Number: listed}}}
	next, sibling := message.Successor(listed, 7), message.Successor(listed, 8)
	require.True(t, conf.Counts("a", next) && message.Succeeds(next, listed))
	require.False(t, conf.Counts("a", message.Successor(next, 9)))
	require.False(t, conf.Counts("b", 5), "it is not listed")
	conf.Incarnations[0].Number = next
	require.False(t, conf.Counts("a", listed) || conf.Counts("a", sibling))
}

func TestFollowerLeavesACopyOfItsLeader(t *testing.T) {
	first := raft.Configuration{Voters: peersOf("a", "b", "c")}
	c := newClusterOf(t, func(o *Options) { o.Peers = first }, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.member("c").o.Peers = raft.Configuration{}
	a.must(b.moveTo("b:2"))
	a.hand("b")
	a.relocate("b", "b:1") // a copy has answered there
	c.member("c").crash()
	c.pass(testElection / 2)
	addr, _ := a.Address("b")
	require.Equal(t, "b:2", addr)
}
