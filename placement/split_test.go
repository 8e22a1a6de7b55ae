package placement_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// After a recovery, the majority that was taken for lost returns. To each side, the replicas of the
// other look like leftovers.
func TestNoSideOfASplitGroupIsDeleted(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		ctx := t.Context()
		f.Net.Partition([]string{"a:1"}, []string{"b:1", "c:1"})
		settle()
		settle()
		a, _ := f.Process("a").Group("g0")
		require.NoError(t, a.ResetPeers(ctx, f.Peers("a")))
		settle()

		for _, plan := range []placement.Plan{f.must(f.Rebalance(ctx)), f.must(f.Drain(ctx, "b"))} {
			for _, s := range plan.Steps {
				require.Empty(t, s.Group)
			}
			require.ErrorContains(t, f.Run(ctx, plan, nil), "of the same name")
		}

		_, err := f.DeleteGroup(ctx, "g0") // both sides have one life, so both would end
		require.ErrorContains(t, err, "of the same name")

		// An operator who does not see the other side's leader is told of it by the replica.
		follower := "b"
		if b, _ := f.Process("b").Group("g0"); b.Status().Leader.ID == "b" {
			follower = "c"
		}
		f.Cluster.Addrs = []string{"http://a", "http://" + follower}
		require.ErrorContains(t, f.Run(ctx, f.must(f.Rebalance(ctx)), nil), "other side of a recovery")
		stale := placement.Plan{Steps: []placement.Step{
			{Kind: "delete", Group: "g0", From: raft.PeerID(follower)},
		}}
		require.ErrorContains(t, f.Run(ctx, stale, nil), "is kept")
		require.Equal(t, "abc", f.holders("g0"))
	})
}
