package node_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// withFollowerCommit runs a test on voters that are 40 ms apart.
func withFollowerCommit(t *testing.T, voters int, test func(*testing.T, *regions)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, voters, func(o *node.Options) { o.ElectionTimeout, o.FollowerCommit, o.Store = 0, true, &memoryStore{} })
		r := &regions{c, 40 * time.Millisecond, c.leader(), c.follower()}
		for id := range c.nodes {
			r.moveAway(id)
		}
		test(t, r)
	})
}

func TestFollowerCommitTakesOneRoundTrip(t *testing.T) {
	withFollowerCommit(t, 3, func(_ *testing.T, r *regions) {
		var all sync.WaitGroup
		for _, n := range r.nodes {
			all.Go(func() { r.takes("write", 8, 1, 1.15, r.writes(n, 16)) })
			all.Go(func() { r.takes("read", 8, 1, 1.15, r.reads(n, node.ReadIndex)) })
		}
		all.Wait()
	})
}

func TestFollowerCommitKeepsBoundedReadsLocal(t *testing.T) {
	withFollowerCommit(t, 3, func(t *testing.T, r *regions) {
		var all sync.WaitGroup
		defer all.Wait()
		write := r.writes(r.follow, 16)
		defer meanwhile(r.trip/4, func() { all.Go(func() { _ = write() }) })()
		time.Sleep(time.Second)
		for _, n := range r.nodes {
			r.takes("read", 1, 0, 0, func() error { _, err := n.Read(t.Context(), node.MaxStale(time.Second/2)); return err })
		}
	})
}

func TestFollowerCommitNeedsAQuorumOfTwo(t *testing.T) {
	withFollowerCommit(t, 4, func(_ *testing.T, r *regions) { r.takes("write", 1, 2, 2.1, r.writes(r.follow, 16)) })
}

func TestFollowerCommitPausesForALease(t *testing.T) {
	withFollowerCommit(t, 3, func(t *testing.T, r *regions) {
		ctx, cancel := context.WithCancel(t.Context())
		_ = r.lead.WhileLeading(ctx, func(context.Context, raft.Term) error {
			defer cancel()
			r.takes("write beside a lease", 1, 2, 2.1, r.writes(r.follow, 16))
			return nil
		})
		require.Error(t, ctx.Err(), "the function has run")
		r.takes("write", 1, 1, 1.1, r.writes(r.follow, 16))
	})
}

func TestLeaderMissesNoCommitOfAFollower(t *testing.T) {
	withFollowerCommit(t, 3, func(t *testing.T, r *regions) {
		write := func() raft.Index {
			result, err := r.follow.Apply(t.Context(), []byte("x"))
			require.NoError(t, err)
			require.Less(t, r.lead.Status().Commit, result.Index, "the follower knows first")
			return result.Index
		}
		i := write()
		backup, err := r.lead.Backup(t.Context(), io.Discard)
		require.NoError(t, err)
		require.Equal(t, i, backup.Last.Index)

		i = write()
		require.NoError(t, r.reads(r.lead, node.ReadIndex)())
		var got []raft.Index
		for e, err := range r.lead.ReadLog(t.Context(), i) {
			require.NoError(t, err)
			got = append(got, e.Index)
		}
		require.Equal(t, []raft.Index{i}, got)
	})
}
