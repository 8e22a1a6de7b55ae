package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// leasedGroup must be called in a synctest bubble.
func leasedGroup(t *testing.T) *cluster {
	return newCluster(t, 3, func(o *node.Options) {
		o.ElectionTimeout, o.Store, o.LeaseReads = time.Second, &memoryStore{}, true
	})
}

// alone ends the context at once if a call has to wait for anything.
func alone() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 1)
	_ = cancel
	return ctx
}

// delayMessages makes each message take a millisecond.
func (c *cluster) delayMessages() {
	c.setLinks(transport.Link{DelayMin: 1e6, DelayMax: 1e6})
}

func TestLeaseReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := leasedGroup(t)
		lead := c.leader()
		time.Sleep(time.Second)
		result, err := lead.Apply(t.Context(), number(1))
		require.NoError(t, err)
		at := lead.Status().Leader.Addr
		c.net.Partition([]string{at})

		i, err := lead.Read(alone(), node.Mode(node.Lease))
		require.NoError(t, err, "no message can have been answered")
		require.Equal(t, result.Index, i)
		require.InDelta(t, time.Second*9/10, lead.Status().LeaseLeft, float64(100*time.Millisecond))
		_, err = lead.Read(alone())
		require.ErrorIs(t, err, context.DeadlineExceeded, "the default asks")

		time.Sleep(time.Second * 9 / 10)
		require.Zero(t, lead.Status().LeaseLeft)
		_, err = lead.Read(alone(), node.Mode(node.Lease))
		require.Error(t, err)
		require.Equal(t, uint64(1), lead.Status().LeaseMisses)

		c.net.Heal()
		time.Sleep(5 * time.Second)
		for _, n := range c.nodes { // those without a lease ask the one that has it
			i, err := n.Read(t.Context(), node.Mode(node.Lease))
			require.NoError(t, err)
			require.GreaterOrEqual(t, i, result.Index)
		}
		c.stopAll()
	})
}

func TestMaxStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			o.ElectionTimeout, o.Store = time.Second, &memoryStore{}
		})
		c.delayMessages()
		c.leader()
		f := c.follower()
		time.Sleep(time.Second)
		for range 50 {
			_, err := f.Read(alone(), node.MaxStale(300*time.Millisecond))
			require.NoError(t, err)
			time.Sleep(7 * time.Millisecond)
		}
		_, err := f.Read(alone(), node.MaxStale(time.Nanosecond))
		require.Error(t, err, "that needs an answer")

		at := string(f.Status().ID) + ":1"
		c.net.Partition([]string{at})
		r, err := c.leader().Apply(t.Context(), number(1))
		require.NoError(t, err)
		time.Sleep(400 * time.Millisecond)
		_, err = f.Read(alone(), node.MaxStale(300*time.Millisecond))
		require.Error(t, err, "what it has is older")
		i, err := f.Read(alone(), node.MaxStale(time.Second))
		require.NoError(t, err)
		require.Less(t, i, r.Index)
		c.stopAll()
	})
}

// Nobody tells a removed member how fresh it is, so a bound can't be kept, whatever the mode.
func TestMaxStaleOnARemovedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		c.leader()
		f := c.follower()
		id := f.Status().ID
		_, err := c.leader().ChangePeers(within(t, 10*time.Second), node.Remove(id))
		require.NoError(t, err)
		c.eventually(func() bool { return f.Status().Removed })
		for _, mode := range []node.ReadMode{node.ReadIndex, node.Lease, node.Stale} {
			ctx := within(t, 10*time.Second)
			_, err = f.Read(ctx, node.Mode(mode), node.MaxStale(time.Nanosecond))
			require.ErrorIs(t, err, raft.ErrRemoved)
			require.NoError(t, ctx.Err(), "at once")
		}
		_, err = f.Read(within(t, 10*time.Second), node.Mode(node.Stale))
		require.NoError(t, err)
	})
}

func TestReadsWithoutMessagesDoNotAllocate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			o.LeaseReads, o.ElectionTimeout = true, 10*time.Second
		})
		n := c.leader()
		c.eventually(func() bool { return n.Status().LeaseLeft > 0 })
		ctx := t.Context()
		for _, o := range []node.ReadOption{node.Mode(node.Lease), node.MaxStale(time.Minute)} {
			require.Zero(t, testing.AllocsPerRun(1000, func() {
				if _, err := n.Read(ctx, o); err != nil {
					t.Error(err)
				}
			}))
		}
		require.Zero(t, n.Status().LeaseMisses)
	})
}

// A crash of the leader costs a group with leases an election timeout, and a transfer nothing.
func TestFailoverWithLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := leasedGroup(t)
		old := c.leader().Status().Leader
		time.Sleep(time.Second)
		began := time.Now()
		to, err := c.nodes[old.ID].TransferLeadership(t.Context(), "")
		require.NoError(t, err)
		require.Less(t, time.Since(began), 10*time.Millisecond)
		time.Sleep(time.Second)

		began = time.Now()
		c.net.Partition([]string{string(to) + ":1"})
		for id, n := range c.nodes {
			for id != to && (n.Status().Leader.ID == to || n.Status().Leader.ID == "") {
				time.Sleep(time.Millisecond)
			}
		}
		require.Less(t, time.Since(began), 2500*time.Millisecond)
		c.stopAll()
	})
}

// BenchmarkLeaseRead measures reads of a leader with a lease by all processors.
func BenchmarkLeaseRead(b *testing.B) {
	n, _ := benchGroup(b, 3, true, func(o *node.Options) { o.LeaseReads = true })
	if _, err := n.TransferLeadership(b.Context(), n.Status().ID); err != nil {
		b.Fatal(err)
	}
	for n.Status().LeaseLeft == 0 {
		time.Sleep(time.Millisecond)
	}
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		ctx := context.Background()
		for pb.Next() {
			if _, err := n.Read(ctx, node.Mode(node.Lease)); err != nil {
				b.Error(err)
			}
		}
	})
	b.ReportMetric(float64(n.Status().LeaseMisses), "misses")
}
