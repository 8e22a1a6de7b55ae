package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// withDistantMember returns a group of five, and its leader. The leader's messages take long to reach the distant member. So
// that member hears of the next leader before it gets anything else from the present one.
func withDistantMember(t *testing.T) (c *cluster, leader, distant *node.Node, near []raft.PeerID) {
	c = newCluster(t, 5, func(o *node.Options) { o.ElectionTimeout, o.Store = time.Second, &memoryStore{} })
	c.setLinks(lan)
	leader, distant = c.leader(), c.follower()
	c.net.SetLink(addrOfMember(leader), addrOfMember(distant), transport.Link{DelayMin: 40 * time.Millisecond, DelayMax: 40 * time.Millisecond})
	for _, p := range c.peers {
		if n := c.nodes[p.ID]; n != leader && n != distant {
			near = append(near, p.ID)
		}
	}
	time.Sleep(time.Second)
	return c, leader, distant, near
}

func addrOfMember(n *node.Node) string { return string(n.Status().ID) + ":1" }

func TestChangeRightAfterTheRemovalOfTheLeader(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		_, leader, distant, near := withDistantMember(t)
		_, err := leader.ChangePeers(within(t, time.Minute), node.Remove(leader.Status().ID))
		require.NoError(t, err)

		members, err := distant.ChangePeers(within(t, time.Minute), node.Remove(near[0]))

		require.NoError(t, err)
		require.Len(t, members.Voters, 3)
	})
}
