package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestResetPrevailsIfTheLongerLogIsNotElected(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	l := c.elect("c")
	a := c.member("a")
	c.lose = func(m *raft.Message) bool { return m.To == "a" }
	l.propose("x")
	c.settle()
	l.crash()
	c.member("b").crash()
	c.member("b").start()
	c.lose = func(m *raft.Message) bool {
		_, asks := m.Body.(*message.RequestVote)
		_, appends := m.Body.(*message.AppendEntries)
		return asks && m.From == "b" || appends
	}
	c.pass(5 * testElection)
	require.NoError(t, a.ResetPeers(c.now, peersOf("a", "b")))
	term := a.term()
	c.pass((resetPatience - 1) * testElection)
	require.Equal(t, term, a.term(), "it has not campaigned")
	require.Same(t, a, c.leaderWithin(4*testElection))
}
