package node_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// groupCalls are the calls that need a group. Each waits while there is no leader, but for submit.
var groupCalls = map[string]func(context.Context, *node.Node) error{
	"apply": func(ctx context.Context, n *node.Node) error {
		_, err := n.Apply(ctx, []byte("x"))
		return err
	},
	"submit": func(_ context.Context, n *node.Node) error {
		result := make(chan error, 1)
		n.Submit([]byte("x"), func(_ node.Result, err error) { result <- err })
		return <-result
	},
	"session": func(ctx context.Context, n *node.Node) error {
		_, err := n.NewSession(ctx)
		return err
	},
	"read": func(ctx context.Context, n *node.Node) error {
		_, err := n.Read(ctx)
		return err
	},
	"change peers": func(ctx context.Context, n *node.Node) error {
		_, err := n.ChangePeers(ctx, node.SetPriority("n1", 7))
		return err
	},
	"transfer": func(ctx context.Context, n *node.Node) error {
		_, err := n.TransferLeadership(ctx, "")
		return err
	},
}

// TestRemovedMemberRefusesCalls: a follower removes itself. The call that did it succeeds. Then
// calls on that member fail, until it is added again.
func TestRemovedMemberRefusesCalls(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, calm)
		n := c.follower()
		id := n.Status().ID
		_, err := n.Apply(within(t, 10*time.Second), []byte("before"))
		require.NoError(t, err)
		c.changed(n, node.Remove(id))
		c.eventually(func() bool { return n.Status().Removed })
		for name, call := range groupCalls {
			refused(t, call(context.Background(), n), raft.ErrRemoved, raft.NotAppended)
			require.ErrorContains(t, call(context.Background(), n), "add it again", name)
		}
		_, err = n.Read(within(t, 10*time.Second), node.Mode(node.Stale))
		require.NoError(t, err, "the state is still there")

		c.changed(c.leader(), node.Add(peer(number3(id))))
		c.eventually(func() bool { return !n.Status().Removed })
		_, err = n.Apply(within(t, 10*time.Second), []byte("after"))
		require.NoError(t, err)
		_, err = n.Read(within(t, 10*time.Second))
		require.NoError(t, err)

		c.changed(c.leader(), node.Remove(id))
		c.eventually(func() bool { return n.Status().Removed })
		c.stop(id)
		_, err = n.Apply(context.Background(), []byte("x"))
		refused(t, err, raft.ErrStopped, raft.NotAppended)

		// After a restart it learns of its removal again.
		c.eventually(func() bool { return !follows(c.leader(), id) })
		_, err = c.start(id).Apply(context.Background(), []byte("x"))
		refused(t, err, raft.ErrRemoved, raft.NotAppended)
	})
}

// follows reports whether the leader sends its log to the peer.
func follows(leader *node.Node, id raft.PeerID) bool {
	peers := leader.Status().Peers
	return slices.ContainsFunc(peers, func(p node.PeerStatus) bool { return p.ID == id })
}

// TestRemovalEndsWaiting: a member is removed while it is cut off, and callers wait there for a
// leader. They are refused as soon as the member learns of its removal.
func TestRemovalEndsWaiting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		n := c.follower()
		id := n.Status().ID
		c.net.Partition([]string{string(id) + ":1"})
		c.eventually(func() bool { return n.Status().Leader.ID == "" })
		results := map[string]chan error{}
		for name, call := range groupCalls {
			if name != "submit" {
				result := make(chan error, 1)
				results[name] = result
				go func() { result <- call(context.Background(), n) }()
			}
		}
		c.changed(c.leader(), node.Remove(id))
		c.eventually(func() bool { return !follows(c.leader(), id) })
		for name := range results {
			require.Empty(t, results[name], name)
		}
		c.net.Heal()
		for _, result := range results {
			refused(t, <-result, raft.ErrRemoved, raft.NotAppended)
		}
	})
}

// TestCallsOnAJoinerWaitUntilItIsAdded: calls on a member that was never in the group wait until it is added.
func TestCallsOnAJoinerWaitUntilItIsAdded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.join(2)
		result := make(chan error, 1)
		go func() {
			_, err := c.nodes["n2"].Apply(context.Background(), []byte("x"))
			result <- err
		}()
		require.False(t, c.nodes["n2"].Status().Removed)
		c.changed(c.nodes["n1"], node.Add(peer(2)))
		require.NoError(t, <-result)
	})
}
