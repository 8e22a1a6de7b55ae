package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// grownWithLostManifest returns a group that has grown from three voters to five, and whose leader
// is down. Member c has the longest log, and of its snapshots at most one with three voters. The
// others lack its last entry.
func grownWithLostManifest(t *testing.T, keepsOlder bool) (*cluster, *member) {
	c := newCluster(t, "a", "b", "c")
	a, f := c.elect("a"), c.member("c")
	c.pass(2 * testHeartbeat)
	f.save()
	older := f.snap
	c.add("d", "e")
	a.must(edit(message.EditAdd, "d", "e"))
	a.propose("x")
	c.pass(2 * testHeartbeat)
	f.save()
	c.lose = func(m *raft.Message) bool { return m.From == "a" && m.To != "c" }
	a.propose("only on a and c")
	c.settle()
	a.crash()
	f.crash()
	if f.snap = (raft.SnapshotMeta{}); keepsOlder {
		f.snap = older
	}
	f.start()
	require.True(t, f.Status().ConfigurationLost)
	return c, f
}

func TestMemberWithALostManifestDoesNotCountFormerVoters(t *testing.T) {
	for _, answers := range []bool{true, false} {
		c, f := grownWithLostManifest(t, true)
		c.member("d").crash()
		c.member("e").crash()
		c.lose = func(m *raft.Message) bool { return !answers && only[*message.Members](m) }
		c.pass(30 * testElection)
		require.Equal(t, raft.Term(1), f.term(), "two of five elect nobody")
		require.Equal(t, !answers, f.Status().ConfigurationLost)
	}
}

// The others can't win without its vote, and it can't give that.
func TestMemberWithALostManifestLearnsTheVotersAndStandsIn(t *testing.T) {
	for _, keepsOlder := range []bool{true, false} {
		c, f := grownWithLostManifest(t, keepsOlder)
		c.member("e").crash()
		c.pass(30 * testElection)
		require.Len(t, f.configuration().Voters, 5)
		require.NotEqual(t, f, c.leader())
		require.Equal(t, []string{"x", "only on a and c"}, c.leader().commands())
	}
}

func TestLostConfigurationIsNotTakenFromAnotherLog(t *testing.T) {
	c, f := grownWithLostManifest(t, true)
	former, base := f.configuration().Clone(), f.base
	for _, last := range []raft.LogID{
		{}, {Term: base.Term, Index: base.Index - 1}, {Term: base.Term + 1, Index: base.Index},
	} {
		f.from("b", 1, &message.Members{Configuration: former, Last: last})
		require.True(t, f.Status().ConfigurationLost, last)
	}
	f.from("z", 1, &message.Members{Configuration: former, Last: base})
	require.True(t, f.Status().ConfigurationLost, "nor from a stranger")

	c.inFlight = nil
	f.from("b", 1, &message.AskMembers{})
	require.Empty(t, c.inFlight, "and the former one is not passed on")
}
