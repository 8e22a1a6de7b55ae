package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// longLog keeps the whole log behind a snapshot, and sends it one entry at a time.
func longLog(o *Options) {
	o.TrailingEntries, o.TrailingBytes = 1000, 1<<20
	o.Replication.BatchBytes, o.Replication.WindowMessages = 1, 1
}

// inSecondLife returns a group that was rolled back and upgraded again. Its leader a had compacted
// the first life, and b has both in its log. Before the rollback it calls inFirstLife with b.
func inSecondLife(t *testing.T, inFirstLife func(b *member)) (c *cluster, a, b *member) {
	c = newCluster(t, "a", "b", "c")
	c.foundAnew(longLog, "a", "b", "c")
	a, b = c.elect("a"), c.member("b")
	first := a.life()
	a.propose("first")
	c.pass(testElection)
	inFirstLife(b)

	a.run(oldRelease)
	c.elect("a").propose("between")
	c.pass(testElection)
	a.save()

	a.run(nil)
	c.elect("a")
	c.pass(5 * testElection)
	require.NotContains(t, []uint64{0, first}, b.life())
	return c, a, b
}

// requireJoins lets a member finish its install, and requires that it follows the leader then.
func (c *cluster) requireJoins(m *member) {
	c.t.Helper()
	c.pass(5 * testElection)
	require.Empty(c.t, m.Status().MismatchedPeers)
	require.NotNil(c.t, m.install)
	m.snap = m.install.Meta
	m.Installed(c.now, m.snap, true)
	c.leader().propose("last")
	c.pass(5 * testElection)
	require.Equal(c.t, c.leader().life(), m.life())
	require.Contains(c.t, m.commands(), "last")
}

func TestEmptyMemberSkipsAnEarlierLife(t *testing.T) {
	nothing := func(*member) {}
	saveAndRestart := func(b *member) { b.save(); b.restart() }
	for name, history := range map[string]struct{ inFirstLife, inSecondLife func(*member) }{
		"the leader has no snapshot":           {nothing, nothing},
		"its snapshot is of the first life":    {(*member).save, nothing},
		"only its snapshot has the first life": {saveAndRestart, (*member).restart},
		"its snapshot covers both lives":       {nothing, saveAndRestart},
	} {
		t.Run(name, func(t *testing.T) {
			c, a, b := inSecondLife(t, history.inFirstLife)
			history.inSecondLife(b)
			c.pass(5 * testElection)
			a.hand("b")
			require.Equal(t, b, c.leader())

			c.member("c").wipe()
			c.requireJoins(c.member("c"))
		})
	}
}

func TestEarlierLifeIsSkippedDespiteARestartAndANewLeader(t *testing.T) {
	c, a, b := inSecondLife(t, func(*member) {})
	a.hand("b")
	empty := c.member("c")
	empty.wipe()
	c.pass(5 * testElection)

	empty.restart()
	b.hand("a")
	c.requireJoins(empty)
}

// The report of a failed install may be meant for an earlier leader.
func TestNoSnapshotOfAnEarlierLifeIsOffered(t *testing.T) {
	c, a, b := inSecondLife(t, (*member).save)
	a.hand("b")
	c.lose = func(m *raft.Message) bool {
		require.False(t, only[*message.InstallSnapshot](m))
		return false
	}
	c.member("c").send("b", &message.InstallSnapshotReply{Failed: true, Last: b.snap.Last})
	c.settle()
}

// The leader may need this follower to commit, and so to apply what a snapshot would cover.
func TestMemberPastTheEarlierLifeIsSentEntries(t *testing.T) {
	c, a, b := inSecondLife(t, func(*member) {})
	behind := c.member("c")
	behind.crash()
	a.propose("missed")
	c.pass(testElection)
	a.crash()

	b.restart()
	behind.start()
	c.elect("b")
	c.pass(testElection)
	require.Equal(t, []string{"first", "between", "missed"}, behind.commands())
	require.Zero(t, b.snap.Last)
}

func TestLifeThatCameBackIsReplayed(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.foundAnew(longLog, "a", "b", "c")
	a, empty := c.elect("a"), c.member("c")
	a.run(oldRelease)
	c.elect("a").propose("x")
	c.pass(testElection)
	a.run(longLog)
	c.elect("a")
	c.pass(5 * testElection)
	a.hand("b")

	empty.wipe()
	c.pass(5 * testElection)
	require.Equal(t, []string{"x"}, empty.commands())
	require.Nil(t, empty.install)
}

// The leader can't commit without the empty voter, which waits for a snapshot of committed entries.
func TestResetWithAnEmptyVoterSkipsAnEarlierLife(t *testing.T) {
	c, a, b := inSecondLife(t, func(*member) {})
	a.crash()
	c.foundAnew(nil, "c")
	b.restart()
	c.pass(5 * testElection)

	require.NoError(t, b.ResetPeers(c.now, peersOf("b", "c")))
	c.requireJoins(c.member("c"))
}
