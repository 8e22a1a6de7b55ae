package node_test

import (
	"bytes"
	"context"
	"io"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// backup returns a backup from a member.
func (c *cluster) backup(n *node.Node) []byte {
	c.t.Helper()
	var b bytes.Buffer
	_, err := n.Backup(within(c.t, 10*time.Second), &b)
	require.NoError(c.t, err)
	return b.Bytes()
}

// groupWithBackup runs a group that has applied 60 commands, and returns a backup of the first 30.
func groupWithBackup(t *testing.T, size int, change func(*node.Options)) (
	c *cluster, old []string, b []byte,
) {
	c = newCluster(t, size, func(o *node.Options) {
		snapshotsOnRequest(o)
		o.Snapshot.TrailingEntries = 0 // the default: no follower needs a snapshot
		if change != nil {
			change(o)
		}
	})
	c.write(c.leader(), 0, 30)
	b = c.backup(c.leader())
	old = c.converge()
	c.write(c.leader(), 30, 60)
	c.setLinks(lan)
	return c, old, b
}

// slowRestore makes a restore slow: a backup of 2 MiB goes through the log in parts of 4 KiB.
func slowRestore(o *node.Options) {
	o.StateMachine = &journal{ballast: 2 << 20}
	o.MaxCommandBytes = 4<<10 + message.RestoreHead
	o.MaxPendingBytes = 64 << 10
}

// midway waits until a member has applied a part of the backup that is being restored.
func (c *cluster) midway(n *node.Node, from raft.Index) {
	c.t.Helper()
	require.Eventually(c.t, func() bool { return n.Status().Applied > from+30 }, 15*time.Second,
		200*time.Microsecond)
	require.Less(c.t, n.Status().Applied, from+400, "too late")
}

// restoring starts a restore, and returns a function that waits for its end.
func restoring(ctx context.Context, n *node.Node, b []byte) (wait func() error) {
	over := make(chan error, 1)
	go func() { over <- n.Restore(ctx, bytes.NewReader(b)) }()
	return func() error { return <-over }
}

func TestRestoreOfARunningGroup(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, lead := range []bool{true, false} {
			c, old, backup := groupWithBackup(t, 3, nil)
			on := c.leader()
			if !lead {
				on = c.follower()
			}
			require.NoError(t, on.Restore(within(t, 10*time.Second), bytes.NewReader(backup)))
			require.Equal(t, old, c.converge())
			for id, m := range c.machine {
				want := int64(1)
				if c.nodes[id] == on {
					want += 2 // the trial, and back
				}
				require.Equal(t, want, m.restores.Load())
			}
			c.write(c.leader(), 60, 80)
			after := c.converge()
			require.Len(t, after, 50)
			c.snapshot(c.leader())
			for _, p := range c.peers { // the leader restarts from its snapshot, the others from the log
				c.stop(p.ID)
			}
			for _, p := range c.peers {
				c.start(p.ID)
			}
			require.Equal(t, after, c.converge())
		}
	})
}

// metaOf records the description of the snapshot that is being restored.
type metaOf struct {
	*journal
	meta *raft.SnapshotMeta
}

func (m metaOf) Restore(r fsm.SnapshotReader) error {
	*m.meta = r.Meta()
	return m.journal.Restore(r)
}

// TestRestoredMeta: the state machine sees the index, term and configuration of the restore, not
// those that the backup was taken at.
func TestRestoredMeta(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var meta raft.SnapshotMeta
		c := newMemoryCluster(t, 1, func(o *node.Options) { o.StateMachine = metaOf{&journal{}, &meta} })
		n := c.leader()
		c.write(n, 0, 10)
		backup := c.backup(n)
		c.write(n, 10, 20)
		require.NoError(t, n.Restore(within(t, 10*time.Second), bytes.NewReader(backup)))
		s := n.Status()
		require.Equal(t, raft.LogID{Term: s.Term, Index: s.Applied}, meta.Last)
		require.Equal(t, s.Configuration, meta.Configuration)
	})
}

func TestRestoreRefuses(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, backup := groupWithBackup(t, 1, nil)
		other := newCluster(t, 1, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.Cluster = "other"
		})
		other.write(other.leader(), 0, 1)
		n := c.leader()
		before, want := n.Status().Last, c.converge()
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		for name, test := range map[string]struct {
			ctx    context.Context
			backup io.Reader
			is     error
		}{
			"empty":    {backup: bytes.NewReader(nil), is: raft.ErrCorrupt},
			"cut off":  {backup: bytes.NewReader(backup[:len(backup)-1]), is: raft.ErrCorrupt},
			"too long": {backup: bytes.NewReader(append(bytes.Clone(backup), 0)), is: raft.ErrCorrupt},
			"damaged": {backup: bytes.NewReader(append(bytes.Clone(backup[:len(backup)-13]), 99,
				backup[len(backup)-12])), is: raft.ErrCorrupt},
			"cluster": {backup: bytes.NewReader(other.backup(other.leader())), is: raft.ErrWrongCluster},
			"reader": {backup: io.MultiReader(bytes.NewReader(backup), failingReader{}),
				is: io.ErrNoProgress},
			"ctx": {ctx: ended, backup: bytes.NewReader(backup), is: context.Canceled},
		} {
			if test.ctx == nil {
				test.ctx = within(t, 10*time.Second)
			}
			err := n.Restore(test.ctx, test.backup)
			require.Error(t, err, name)
			refused(t, err, test.is, raft.NotAppended)
		}
		require.Equal(t, before, n.Status().Last, "nothing was proposed")
		require.Equal(t, want, c.converge())
		require.NoError(t, n.Restore(within(t, 10*time.Second), bytes.NewReader(backup)))
	})
}

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, io.ErrNoProgress }

func TestRestoreContinuesWithANewLeader(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, old, backup := groupWithBackup(t, 3, func(o *node.Options) {
			slowRestore(o)
			o.ElectionTimeout = 4 * electionTimeout
		})
		on, lead := c.follower(), c.leader()
		from := on.Status().Applied
		wait := restoring(within(t, 30*time.Second), on, backup)
		c.midway(on, from)
		c.stop(lead.Status().ID)
		require.NoError(t, wait())
		require.Equal(t, old, c.converge())
		c.start(lead.Status().ID)
		c.write(c.leader(), 60, 70)
		require.Len(t, c.converge(), 40)
	})
}

func TestRestoreEndsWithItsMember(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, backup := groupWithBackup(t, 3, slowRestore)
		want := c.converge()
		lead := c.leader()
		from := lead.Status().Applied
		wait := restoring(within(t, 30*time.Second), lead, backup)
		c.midway(lead, from)
		c.stop(lead.Status().ID)
		refused(t, wait(), raft.ErrStopped, raft.NotAppended)
		require.Equal(t, want, c.converge())
		c.write(c.leader(), 60, 70)
		if _, err := c.leader().Snapshot(within(t, 10*time.Second)); err != nil {
			// Unless the stopped member could still abort the restore.
			refused(t, err, raft.ErrBusy, raft.NotAppended)
		}

		// Another restore supersedes it. The stopped member finds both in the log.
		require.NoError(t, c.leader().Restore(within(t, 30*time.Second), bytes.NewReader(backup)))
		c.start(lead.Status().ID)
		require.Len(t, c.converge(), 30)
		c.snapshot(c.leader())
	})
}

func TestRestoreWhileAMemberRestarts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, old, backup := groupWithBackup(t, 3, slowRestore)
		lead, id := c.leader(), c.follower().Status().ID
		from := lead.Status().Applied
		wait := restoring(within(t, 30*time.Second), lead, backup)
		c.midway(c.nodes[id], from)
		c.stop(id)
		c.start(id) // stages the parts that are in the log again
		require.NoError(t, wait())
		require.Equal(t, old, c.converge())
		require.Equal(t, int64(1), c.machine[id].restores.Load())
	})
}

// TestRestoreIsAborted: no snapshots are taken during a restore. When its ctx ends the restore is
// aborted on all members.
func TestRestoreIsAborted(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, backup := groupWithBackup(t, 3, slowRestore)
		want := c.converge()
		lead := c.leader()
		from := lead.Status().Applied
		ctx, cancel := context.WithCancel(context.Background())
		wait := restoring(ctx, lead, backup)
		c.midway(lead, from)
		_, err := lead.Snapshot(within(t, 10*time.Second))
		refused(t, err, raft.ErrBusy, raft.NotAppended)
		require.ErrorContains(t, err, "in progress since entry")
		cancel()
		refused(t, wait(), context.Canceled, raft.NotAppended)
		for _, n := range c.nodes {
			c.eventually(func() bool {
				_, err := n.Snapshot(within(t, 10*time.Second))
				return err == nil
			})
		}
		require.Equal(t, want, c.converge())
	})
}

func TestRestoreThatRunsOutOfTimeSaysWhy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, backup := groupWithBackup(t, 2, nil)
		lead := c.leader()
		c.stop(c.follower().Status().ID)
		err := lead.Restore(within(t, 30*time.Second), bytes.NewReader(backup))
		refused(t, err, context.DeadlineExceeded, raft.NotAppended)
		require.ErrorContains(t, err, raft.ErrNoLeader.Error())
	})
}

// TestRestoreNeedsLittleMemory restores a backup that is larger than MaxPendingBytes, and measures
// the heap.
func TestRestoreNeedsLittleMemory(t *testing.T) {
	slow.Test(t)
	const size = 64 << 20
	c := newRealTimeCluster(t, 1, func(o *node.Options) { // in a bubble, no sample would be due
		snapshotsOnRequest(o)
		o.StateMachine = &journal{ballast: size}
	})
	n := c.leader()
	c.write(n, 0, 30)
	old, backup := c.converge(), c.backup(n)
	c.write(n, 30, 60)
	var most, now runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&most)
	base := most.HeapAlloc
	wait := restoring(within(t, 60*time.Second), n, backup)
	over := make(chan error)
	go func() { over <- wait() }()
	for done := false; !done; {
		select {
		case err := <-over:
			require.NoError(t, err)
			done = true
		case <-time.After(50 * time.Millisecond):
			runtime.GC()
			runtime.ReadMemStats(&now)
			most.HeapAlloc = max(most.HeapAlloc, now.HeapAlloc)
		}
	}
	runtime.KeepAlive(backup)
	t.Logf("%d MiB over the base", (most.HeapAlloc-base)>>20)
	require.Less(t, most.HeapAlloc-base, uint64(size), "the whole backup was never in memory")
	require.Equal(t, old, c.converge())
}
