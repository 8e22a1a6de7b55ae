package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestGroupsShareATransport: each process runs a member of two groups. They have their own leaders
// and states, and one group works on while a member of the other is stopped.
func TestGroupsShareATransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := newCluster(t, 3, nil)
		second := &cluster{t: t, nodes: map[raft.PeerID]*node.Node{}}
		machines := map[raft.PeerID]*journal{}
		for _, p := range first.peers {
			o := first.options(p.ID)
			machines[p.ID] = &journal{}
			o.Group, o.Dir, o.StateMachine = "second", t.TempDir(), machines[p.ID]
			o.Transport = first.transports[p.ID]
			n, err := node.Start(o)
			require.NoError(t, err)
			second.nodes[p.ID] = n
		}
		t.Cleanup(second.stopAll)
		write := func(c *cluster, text string) {
			_, err := c.follower().Apply(within(t, 10*time.Second), []byte(text))
			require.NoError(t, err)
		}
		write(first, "a")
		write(second, "b")
		second.stop(second.leader().Status().ID)
		write(first, "c")
		write(second, "d")
		require.Equal(t, []string{"a", "c"}, first.converge())
		for id, n := range second.nodes {
			require.NoError(t, n.WaitApplied(within(t, 10*time.Second), second.leader().Status().Commit))
			require.Equal(t, []string{"b", "d"}, machines[id].all(), id)
		}
	})
}
