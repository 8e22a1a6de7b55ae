package node_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
)

func TestDeprecatedStatusDuringAnInstall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, lead, id := withStoppedFollower(t, nil)
		n, _ := c.startWithCarrier(id, stuckAfter(3, make(chan struct{}))) // the manifest, two chunks
		wanted := lead.Status().Snapshot.Last
		c.eventually(func() bool {
			return slices.ContainsFunc(lead.Status().Peers, func(p node.PeerStatus) bool {
				return p.ID == id && p.Snapshot.Last == wanted && p.SnapshotBytes == 2<<20
			})
		})
		c.eventually(func() bool { return n.Status().PullingBytes == 2<<20 })
		require.Equal(t, wanted, n.Status().Pulling.Last)
	})
}

func TestDeprecatedStatusDuringASnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var n *node.Node
		during := make(chan node.Status, 1)
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			o.StateMachine = &journal{saving: func(context.Context, fsm.SnapshotWriter) error {
				during <- n.Status()
				return nil
			}}
		})
		n = c.leader()
		c.write(n, 0, 1)
		c.snapshot(n)
		require.True(t, (<-during).Saving)
		time.Sleep(time.Second)
		require.False(t, n.Status().Saving)
	})
}
