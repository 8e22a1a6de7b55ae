package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// slowDisk takes 3 ms for each write.
type slowDisk struct{ memoryStore }

func (d *slowDisk) Write(batch []logmanager.Write) error {
	time.Sleep(3 * time.Millisecond)
	return d.memoryStore.Write(batch)
}

// TestMetrics runs a group in which everything takes a known time.
func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		c := newCluster(t, 3, func(o *node.Options) {
			o.ElectionTimeout, o.Store, o.MaxCommandBytes = time.Second, &slowDisk{}, 10
			o.StateMachine = &journal{
				before: func(raft.Entry) { time.Sleep(2 * ms) },
				saving: func(context.Context, fsm.SnapshotWriter) error {
					time.Sleep(40 * ms)
					return nil
				},
			}
		})
		c.delayMessages()
		lead, follower := c.leader(), c.follower()
		time.Sleep(time.Second)

		// do returns the metrics of a member before and after it has done something ten times.
		do := func(n *node.Node, f func() error) (before, after node.Metrics) {
			before = n.Metrics()
			for range 10 {
				require.NoError(t, f())
			}
			synctest.Wait()
			return before, n.Metrics()
		}
		took := func(before, after node.Histogram) (count int, each time.Duration) {
			count = int(after.Count - before.Count)
			return count, (after.Sum - before.Sum) / time.Duration(max(count, 1))
		}
		expect := func(count int, each time.Duration, before, after node.Histogram) {
			t.Helper()
			gotCount, gotEach := took(before, after)
			require.Equal(t, count, gotCount)
			require.Equal(t, each, gotEach)
		}
		apply := func(n *node.Node) func() error {
			return func() error { _, err := n.Apply(t.Context(), []byte("command")); return err }
		}
		read := func(n *node.Node) func() error {
			return func() error { _, err := n.Read(t.Context()); return err }
		}

		before, after := do(lead, apply(lead))
		expect(10, 5*ms, before.Commit, after.Commit) // to a follower, its disk, and back
		expect(10, 3*ms, before.Sync, after.Sync)
		expect(10, 2*ms, before.Apply, after.Apply)
		require.Greater(t, after.AppliedBytes, before.AppliedBytes+10*uint64(len("command")))
		bucket := func(h node.Histogram, d time.Duration) uint64 {
			for _, b := range h.Buckets {
				if b.Max == d {
					return b.Count
				}
			}
			t.Fatalf("no bucket for %v", d)
			return 0
		}
		require.Equal(t, bucket(before.Commit, 2500*time.Microsecond),
			bucket(after.Commit, 2500*time.Microsecond))
		require.Equal(t, bucket(before.Commit, 5*ms)+10, bucket(after.Commit, 5*ms))
		require.Equal(t, after.Commit.Count, bucket(after.Commit, 5*time.Minute))

		before, after = do(follower, apply(follower))
		// To the leader and back as well, and 1 ms in which the leader's state machine was busy.
		expect(10, 8*ms, before.Commit, after.Commit)
		before, after = do(lead, read(lead))
		expect(10, 2*ms, before.Read, after.Read)
		before, after = do(follower, read(follower))
		expect(10, 2*ms, before.Read, after.Read) // the follower and the leader are a quorum

		before = lead.Metrics()
		_, err := lead.Snapshot(t.Context())
		require.NoError(t, err)
		after = lead.Metrics()
		expect(1, 40*ms, before.Snapshot, after.Snapshot)
		require.EqualValues(t, before.AppliedBytes, before.SinceSnapshot)
		require.Zero(t, after.SinceSnapshot)

		c.stopAll()
	})
}

func TestMetricsCountElectionsAndFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			o.Store, o.MaxCommandBytes, o.MaxPendingBytes = &memoryStore{}, 10, 100
		})
		sum := func() (elections, changes uint64) {
			for _, n := range c.nodes {
				m := n.Metrics()
				elections, changes = elections+m.Elections, changes+m.LeaderChanges
			}
			return elections, changes
		}
		lead := c.leader()
		time.Sleep(time.Second)
		elections, changes := sum()
		require.Positive(t, elections)
		require.GreaterOrEqual(t, changes, uint64(3), "each member has followed one, or was it")
		target, err := lead.TransferLeadership(t.Context(), "")
		require.NoError(t, err)
		time.Sleep(time.Second)
		laterElections, laterChanges := sum()
		require.Equal(t, elections+1, laterElections)
		require.Equal(t, changes+3, laterChanges)

		n := c.nodes[target]
		fail := func(cause string, ctx context.Context, bytes int, opts ...node.ApplyOption) {
			t.Helper()
			want := n.Metrics().FailedCommands
			want[cause]++
			_, err := n.Apply(ctx, make([]byte, bytes), opts...)
			require.Error(t, err)
			require.Equal(t, want, n.Metrics().FailedCommands)
			done := make(chan error)
			want[cause]++
			n.Submit(make([]byte, bytes), func(_ node.Result, err error) { done <- err }, opts...)
			if err := <-done; cause != "canceled" {
				require.Error(t, err)
				require.Equal(t, want, n.Metrics().FailedCommands)
			}
		}
		fail("too-large", t.Context(), 11)
		fail("leadership-lost", t.Context(), 1, node.ExpectTerm(1000))
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		fail("canceled", ended, 1)
		n = lead
		fail("not-leader", t.Context(), 1, node.NoForward())
		c.stopAll()
		fail("stopped", t.Context(), 1)
	})
}
