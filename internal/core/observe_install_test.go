package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestSnapshotsDoNotProveTheStreamForEntries(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.pass(testElection)
	c.lose = func(m *raft.Message) bool { return m.To == "b" && m.Body.Bulk() }
	for range 2 {
		a.propose("x", "y")
		c.pass(testElection)
		a.propose("z")
		c.settle()
		a.save()
		c.pass(testElection)
	}
	a.peer("b").Retreat(0) // as when it has given up on what is in flight
	c.pass(testHeartbeat)
	require.NotNil(t, b.install)
	b.Installed(c.now, b.install.Meta, true)
	c.pass(2 * testHeartbeat)

	require.Equal(t, b.snapshot.Last.Index, a.peer("b").Match)
	require.GreaterOrEqual(t, a.Observations().Peers[0].Entries.Quiet, 4*testElection)
}
