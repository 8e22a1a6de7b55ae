package node_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// smallDatabase is a database whose disk can be full.
type smallDatabase struct {
	database
	full, leads atomic.Bool
}

func (d *smallDatabase) OnLeaderStart(raft.Term) { d.leads.Store(true) }
func (d *smallDatabase) OnLeaderStop(error)      { d.leads.Store(false) }

func (d *smallDatabase) ApplyBatch(b *fsm.Batch) error {
	if d.full.Load() {
		return fmt.Errorf("%w: %w", raft.ErrDiskFull, syscall.ENOSPC)
	}
	for i, e := range b.Entries {
		b.SetResult(i, d.Apply(e))
	}
	return nil
}

func (d *smallDatabase) Restore(r fsm.SnapshotReader) error {
	if d.full.Load() {
		_, _ = io.CopyN(io.Discard, r, 5)
		return raft.ErrDiskFull
	}
	return d.database.Restore(r)
}

func newSmallDatabases(t *testing.T, size int) (*cluster, map[raft.PeerID]*smallDatabase) {
	kept := map[raft.PeerID]*smallDatabase{}
	return newCluster(t, size, func(o *node.Options) {
		if kept[o.ID] == nil {
			kept[o.ID] = &smallDatabase{database: database{&journal{}}}
		}
		o.StateMachine, o.ElectionTimeout, o.Snapshot.TrailingEntries = kept[o.ID], time.Second, -1
	}), kept
}

func (c *cluster) awaitStateWaits(n *node.Node) {
	c.t.Helper()
	c.eventually(func() bool { return n.Status().DiskFull })
	require.Contains(c.t, fmt.Sprint(n.Health().Warnings), "waits for room on its disk")
}

func TestLeaderWithAFullDatabaseHandsOverAndResumes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newSmallDatabases(t, 3)
		ctx, old := within(t, time.Minute), c.leader()
		db := kept[old.Status().ID]
		session, err := old.NewSession(ctx)
		require.NoError(t, err)
		db.full.Store(true)
		done := make(chan error, 1)
		go func() {
			_, err := session.Apply(ctx, number(0))
			done <- err
		}()
		c.awaitStateWaits(old)
		c.eventually(func() bool { return !db.leads.Load() })
		c.write(c.leader(), 1, 3)

		db.full.Store(false)
		require.NoError(t, <-done)
		require.Len(t, c.converge(), 3)
		c.eventually(func() bool { return !old.Status().DiskFull })
	})
}

func TestFullDatabasesAreReplacedAsTheRunbookSays(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newSmallDatabases(t, 3)
		for i := range 2 {
			c.write(c.leader(), i, i+1)
			c.converge()
			for _, n := range c.nodes {
				c.snapshot(n)
			}
		}
		for _, db := range kept {
			db.full.Store(true)
		}
		_, err := c.leader().Apply(within(t, 10*time.Second), number(2))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		n := c.nodes["n3"]
		term := n.Status().Term
		time.Sleep(time.Minute)
		require.Equal(t, term, n.Status().Term)
		_, err = n.Apply(within(t, time.Second), number(3))
		require.ErrorIs(t, err, raft.ErrDiskFull)
		_, err = n.Read(within(t, time.Second), node.Mode(node.Stale))
		require.NoError(t, err)

		larger := c.join(4, 5)
		c.changed(n, node.Add(larger[0]), node.Add(larger[1]), node.Remove("n1"), node.Remove("n2"))
		c.eventually(func() bool { return kept["n4"].leads.Load() || kept["n5"].leads.Load() })
		c.write(c.nodes["n4"], 3, 4)
		require.Len(t, kept["n4"].all(), 4)
		require.NotZero(t, kept["n4"].restores.Load())
	})
}

func TestRestoreWaitsForRoom(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newSmallDatabases(t, 3)
		c.write(c.leader(), 0, 2)
		backup := c.backup(c.leader())
		c.write(c.leader(), 2, 4)
		c.converge()
		f := c.follower()
		kept[f.Status().ID].full.Store(true)
		require.NoError(t, c.leader().Restore(within(t, time.Minute), bytes.NewReader(backup)))
		c.awaitStateWaits(f)
		kept[f.Status().ID].full.Store(false)
		require.Len(t, c.converge(), 2)
	})
}

func TestFullDatabaseFreesTheCopyOfAnOlderBackup(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newSmallDatabases(t, 1)
		copies := func() int {
			names, err := filepath.Glob(filepath.Join(c.dirs["n1"], "snapshot", "snap*"))
			require.NoError(t, err)
			return len(names)
		}
		for i := range 3 {
			c.write(c.leader(), 2*i, 2*i+1)
			c.backup(c.leader())
			c.write(c.leader(), 2*i+1, 2*i+2)
		}
		require.Equal(t, 2, copies())
		kept["n1"].full.Store(true)
		c.leader().Submit(number(6), func(node.Result, error) {})
		c.eventually(func() bool { return copies() == 1 })
	})
}
