package node_test

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestBackupHasEveryAcknowledgedWrite(t *testing.T) {
	for name, lagging := range map[string]func(c *cluster, write func()) *node.Node{
		"a distant member": func(c *cluster, write func()) *node.Node {
			n := c.follower()
			c.net.SetLink(c.addr(c.leader().Status().ID), c.addr(n.Status().ID),
				transport.Link{DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
			write()
			return n
		},
		"a member that has just restarted": func(c *cluster, write func()) *node.Node {
			id := c.follower().Status().ID
			c.stop(id)
			write()
			return c.start(id)
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 3, calm)
			c.write(c.leader(), 0, 1)
			c.converge()
			n := lagging(c, func() { applyText(t, c.leader(), "acknowledged") })

			var backup bytes.Buffer
			_, err := n.Backup(within(t, time.Minute), &backup)

			require.NoError(t, err)
			require.Contains(t, backup.String(), "acknowledged")
		})
	}
}

func TestMemberWithoutALeaderTakesOnlyAStaleBackup(t *testing.T) {
	for name, test := range map[string]struct {
		leave func(*cluster, raft.PeerID)
		want  error
	}{
		"cut off": {func(c *cluster, id raft.PeerID) { c.net.Partition([]string{c.addr(id)}) }, context.DeadlineExceeded},
		"removed": {func(c *cluster, id raft.PeerID) { c.changed(c.leader(), node.Remove(id)) }, raft.ErrRemoved},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newMemoryCluster(t, 3, calm)
			lead, n := c.leader(), c.follower()
			applyText(t, lead, "early")
			c.converge()
			test.leave(c, n.Status().ID)
			time.Sleep(time.Minute)
			missed, err := lead.Apply(t.Context(), []byte("missed"))
			require.NoError(t, err)

			var backup bytes.Buffer
			_, err = n.Backup(within(t, time.Minute), &backup)
			refused(t, err, test.want, raft.NotAppended)
			require.ErrorContains(t, err, "only a stale backup")
			require.Zero(t, backup.Len())

			_, err = n.Backup(within(t, time.Minute), io.Discard, node.Mode(node.Stale), node.AtLeast(missed.Index))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			_, err = n.Backup(t.Context(), &backup, node.Mode(node.Stale))
			require.NoError(t, err)
			require.Contains(t, backup.String(), "early")
			require.NotContains(t, backup.String(), "missed")
		})
	}
}
