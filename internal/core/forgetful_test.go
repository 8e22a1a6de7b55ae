package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Four voters need three. a and c are there, d is not, and b was rolled back: it is about
// to get another number, which nobody could list if the change had begun.
func TestForgetfulJoinerIsNotCounted(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	b := c.add("c", "d", "b")
	a.must(edit(message.EditAddLearner, "b", "c", "d"))
	older := b.copyDir()
	a.propose("x")
	c.pass(testHeartbeat)
	c.lose = func(m *raft.Message) bool { return m.From == "c" || m.From == "d" }
	a.change(edit(message.EditPromote, "b", "c", "d"))
	c.settle() // only b says that it is there
	b.putBack(older)
	b.hold = true // the new number is not durable yet
	c.pass(2 * testHeartbeat)
	c.lose = func(m *raft.Message) bool { return m.From == "d" }
	c.pass(testHeartbeat)
	b.hold = false
	b.finishWrites(len(b.writes))
	c.pass(10 * testElection)
	require.Equal(t, Leader, a.role)
	require.Equal(t, b.incarnation(), a.configuration().Incarnation("b"))
	a.propose("y")
	c.settle()
	require.Equal(t, []string{"x", "y"}, a.commands())
}
