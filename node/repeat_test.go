package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// TestRepeatedChangeUndoesNothing: a leader adds n6 for a follower, and the reply is lost. The next
// leader removes n6 for another caller. Then the follower, which is still waiting, repeats its
// request. It must not add n6 again.
func TestRepeatedChangeUndoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, calm)
		first, asker := c.leader(), c.follower()
		firstAddr, askerAddr := string(first.Status().ID)+":1", string(asker.Status().ID)+":1"
		c.join(6)
		c.net.SetLink(firstAddr, askerAddr, transport.Link{Cut: true})
		ended := make(chan error, 1)
		go func() {
			_, err := asker.ChangePeers(within(t, time.Minute), node.Add(peer(6)))
			ended <- err
		}()
		c.eventually(func() bool {
			s := first.Status()
			return s.Configuration.IsVoter("n6") && !s.Configuration.Joint() &&
				s.Configuration.Index <= s.Commit
		})
		c.net.Partition([]string{askerAddr})
		c.stop(first.Status().ID)
		var second *node.Node
		c.eventually(func() bool {
			for _, n := range c.nodes {
				if n != asker && n.Status().Role == node.Leader {
					second = n
				}
			}
			return second != nil
		})
		removed := c.changed(second, node.Remove("n6"))
		require.False(t, removed.IsVoter("n6"))

		c.net.SetLink(firstAddr, askerAddr, transport.Link{})
		c.net.Heal()
		err := <-ended
		require.ErrorIs(t, err, raft.ErrConfigurationStale)
		require.Equal(t, raft.Unknown, raft.OutcomeOf(err))
		conf := c.leader().Status().Configuration
		require.True(t, conf.SameMembers(&removed), "%v", &conf)
	})
}
