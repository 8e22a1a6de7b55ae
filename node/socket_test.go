package node_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// sockets runs a cluster over gRPC, on free ports.
func sockets(t *testing.T, size int, adjust ...func(*node.Options)) (
	*cluster, map[raft.PeerID]*grpctransport.Transport,
) {
	t.Helper()
	listen := func(raft.PeerID) (*grpctransport.Transport, error) {
		return grpctransport.Listen("127.0.0.1:0", grpctransport.WithLogger(logtest.Logger(t)))
	}
	return socketsBy(t, size, listen, adjust...)
}

// socketsBy does what sockets does, with transports that the test makes.
func socketsBy(t *testing.T, size int, listen func(raft.PeerID) (*grpctransport.Transport, error),
	adjust ...func(*node.Options)) (*cluster, map[raft.PeerID]*grpctransport.Transport,
) {
	t.Helper()
	all := map[raft.PeerID]*grpctransport.Transport{}
	t.Cleanup(func() {
		for _, tr := range all {
			require.NoError(t, tr.Close())
		}
	})
	c := newRealTimeCluster(t, 0, func(o *node.Options) {
		o.ElectionTimeout = time.Second
		tr := all[o.ID]
		if tr == nil {
			var err error
			tr, err = listen(o.ID)
			require.NoError(t, err)
			all[o.ID] = tr
		}
		o.Transport = tr
		for _, f := range adjust {
			f(o)
		}
	})
	for i := range size { // the addresses are known once they listen
		id := peer(i + 1).ID
		c.dirs[id] = t.TempDir()
		o := c.options(id)
		c.peers = append(c.peers, raft.Peer{ID: id, Addr: o.Transport.Addr()})
	}
	for _, p := range c.peers {
		c.start(p.ID)
	}
	return c, all
}

// TestOverSockets adds a member and transfers leadership over gRPC, on request of a follower.
func TestOverSockets(t *testing.T) {
	c, all := sockets(t, 3)
	c.insist(func(ctx context.Context) error {
		_, err := c.leader().Apply(ctx, number(0))
		return err
	})
	c.join(4)
	fourth := raft.Peer{ID: "n4", Addr: all["n4"].Addr()}
	conf := c.changed(c.follower(), node.Add(fourth))
	require.True(t, conf.IsVoter("n4"))
	require.NoError(t, c.nodes["n4"].WaitApplied(within(t, 10*time.Second), conf.Index))
	var to raft.PeerID
	c.insist(func(ctx context.Context) (err error) {
		to, err = c.follower().TransferLeadership(ctx, "n4")
		return err
	})
	require.Equal(t, raft.PeerID("n4"), to)
	var err error
	c.eventually(func() bool {
		_, err = c.nodes["n1"].ChangePeers(within(t, 10*time.Second), node.Promote("n9"))
		return errors.Is(err, raft.ErrBadConfiguration)
	})
	refused(t, err, raft.ErrBadConfiguration, raft.NotAppended)

	// Writes must resume. How soon is tested in virtual time, in internal/net/mesh.
	c.gap(c.others(c.nodes["n4"]), func() { c.stop("n4") })
	c.changed(c.leader(), node.Remove("n4"))
	c.failover(c.leader())
}

// The leader is the only voter, so it stays the leader however short the timeout is.
func TestLeaderSaysWhyAMemberIsUnreachable(t *testing.T) {
	slow.Test(t)
	c, all := sockets(t, 1, func(o *node.Options) { o.ElectionTimeout = 200 * time.Millisecond })
	lead, down := c.leader(), c.join(2)[0].ID
	c.changed(lead, node.AddLearner(raft.Peer{ID: down, Addr: all[down].Addr()}))
	c.stop(down)
	require.NoError(t, all[down].Close())
	c.eventually(func() bool {
		for _, p := range lead.Status().Peers {
			if p.ID == down && p.Unreachable != nil {
				return strings.Contains(p.String(), "unreachable=")
			}
		}
		return false
	})
	nobody := raft.Peer{ID: "n9", Addr: "127.0.0.1:1"}
	_, err := lead.ChangePeers(within(t, 20*time.Second), node.Add(nobody))
	refused(t, err, raft.ErrCatchUp, raft.NotAppended)
	require.ErrorContains(t, err, "n9 can't be reached: ")
}
