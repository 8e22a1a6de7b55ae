package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// copied is a copy of a member's directory.
type copied struct {
	stored []raft.Entry
	hard   raft.HardState
}

func (m *member) copyDir() copied { return copied{slices.Clone(m.stored), m.hard} }

// putBack restarts the member with an older copy of its directory.
func (m *member) putBack(d copied) {
	m.crash()
	m.stored, m.hard = slices.Clone(d.stored), d.hard
	m.start()
}

// If all voters that are left were needed to list a new number, none must get one: the group would
// never decide anything again.
func TestOlderCopiesDontStopTheGroup(t *testing.T) {
	for _, ids := range [][]raft.PeerID{{"a", "b"}, {"a", "b", "c"}} {
		c := newCluster(t, ids...)
		a := c.elect("a")
		c.settle()
		var older []copied
		for _, m := range c.members {
			older = append(older, m.copyDir())
		}
		a.propose("x")
		c.settle()
		for i, m := range c.members[1:] {
			m.putBack(older[i+1])
		}
		c.pass(30 * testElection)
		a.propose("y")
		c.pass(testElection)
		for _, m := range c.members {
			require.Equal(t, m != a, m.Status().RolledBack)
			require.Equal(t, []string{"x", "y"}, m.commands())
		}
		require.Empty(t, a.Status().NoVote)
	}
}

// forgottenVote returns a leader of an earlier term, and the member with whose vote another leader
// was elected since, and has committed "y". An older copy of that member's directory is put back,
// and only the earlier leader reaches it.
func forgottenVote(t *testing.T) (earlier, forgetful *member) {
	c := newCluster(t, "a", "b", "c")
	earlier, forgetful = c.elect("a"), c.member("c")
	c.pass(testHeartbeat)
	forgetVote(earlier, forgetful)
	return earlier, forgetful
}

// forgetVote does that in a group of a, b and c, which a leads. It returns the copy.
func forgetVote(earlier, forgetful *member) copied {
	t, c, older := earlier.c.t, earlier.c, forgetful.copyDir()
	earlier.propose("x")
	c.pass(testHeartbeat)
	c.only("b", "c")
	c.breakFrom("a")
	c.passBy(2*testHeartbeat, testHeartbeat/10)
	c.member("b").propose("y")
	c.settle()
	require.Equal(t, []string{"x", "y"}, c.member("b").commands())
	require.Equal(t, Leader, earlier.role)
	forgetful.putBack(older)
	c.only("a", "c")
	return older
}

// Once the leader knows that a member was rolled back, that member does not count, even
// before it has a new number.
func TestAcknowledgementOfAnOlderCopyDoesNotCount(t *testing.T) {
	a, b := forgottenVote(t)
	a.propose("z")
	a.c.passBy(testElection, testHeartbeat/10)
	require.Equal(t, a.tail.Last(), b.tail.Last(), "it has received everything")
	require.Equal(t, []string{"x"}, a.commands(), "another entry was committed there")
}

// It could vote for itself in the term in which it has voted for another leader.
func TestNoTransferToAnOlderCopy(t *testing.T) {
	a, b := forgottenVote(t)
	a.Transfer(a.c.now, 1, b.id)
	for range 100 {
		a.c.passBy(testHeartbeat/10, testHeartbeat/10)
		require.NotEqual(t, Leader, b.role, "its term has a leader")
	}
}

// It may have voted for another leader since, so its answers confirm no read either.
func TestNoReadIsConfirmedByAnOlderCopy(t *testing.T) {
	a, _ := forgottenVote(t)
	for id := range uint64(100) {
		a.Read(a.c.now, id)
		a.c.passBy(testHeartbeat/10, testHeartbeat/10)
	}
	require.NotEmpty(t, a.reads)
	for _, r := range a.reads {
		require.Error(t, r.Err, "another leader has committed y")
	}
}

// Answers that it sent before it got a new number may come after one with the new number. They
// don't count either.
func TestLateAnswersOfAnOlderCopyDontCount(t *testing.T) {
	a, b := forgottenVote(t)
	a.Read(a.c.now, 1)
	a.propose("z")
	var late []raft.Message
	old := b.incarnation()
	a.c.lose = func(m *raft.Message) bool {
		if m.From == b.id && m.To == a.id {
			late = append(late, *m) // it comes twice
		}
		return m.From == "b" || m.To == "b"
	}
	for a.peer(b.id).Incarnation == old {
		a.c.passBy(testHeartbeat/10, testHeartbeat/10)
	}
	require.NotEmpty(t, late)
	for _, m := range late {
		a.Receive(a.c.now, m)
		a.pump()
	}
	require.Equal(t, Leader, a.role)
	require.Empty(t, a.reads, "another leader has committed y")
	require.Equal(t, []string{"x"}, a.commands(), "another entry was committed there")
}

// Somebody puts back the same copy once more, after the member has got a new number. The group
// still lists the old one.
func TestOlderCopyIsPutBackTwice(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("c")
	c.pass(testHeartbeat)
	older := forgetVote(a, b)
	old := older.hard.Incarnation
	for a.peer(b.id).Incarnation == old {
		c.passBy(testHeartbeat/10, testHeartbeat/10)
	}
	require.Equal(t, old, a.configuration().Incarnation(b.id))
	b.putBack(older)
	a.Read(c.now, 1)
	a.propose("z")
	c.passBy(testElection, testHeartbeat/10)
	for _, r := range a.reads {
		require.Error(t, r.Err, "another leader has committed y")
	}
	require.Equal(t, []string{"x"}, a.commands(), "another entry was committed there")
}

// The leader may have learned from a probe what the member has forgotten, and tell it with the very
// first heartbeat.
func TestMemberThatMustRenewReportsThatItForgot(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.pass(testHeartbeat)
	older := b.copyDir()
	a.propose("x")
	c.pass(testHeartbeat)
	b.putBack(older)
	a.peer("b").Forgetful = b.incarnation()
	c.pass(testHeartbeat)
	require.NotEqual(t, older.hard.Incarnation, b.incarnation())
	require.True(t, b.Status().RolledBack)
}
