package node_test

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestMembersSayWhyThereIsNoLeader(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		stores := map[raft.PeerID]*memoryStore{}
		c := newCluster(t, 4, func(o *node.Options) {
			if stores[o.ID] == nil {
				stores[o.ID] = &memoryStore{}
			}
			o.Store, o.Logger = stores[o.ID], slog.New(slog.NewTextHandler(&log, nil))
		})
		c.leader()
		require.Zero(t, c.follower().Status().NoLeaderFor)
		c.stop("n3")
		c.stop("n4")
		time.Sleep(8 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.nodes["n1"].Apply(ctx, []byte("x"))
		refused(t, err, context.DeadlineExceeded, raft.NotAppended)
		require.ErrorContains(t, err, "no leader for 9s: n3 at n3:1 ")
		require.ErrorContains(t, err, ", n4 at n4:1 ")
		require.ErrorContains(t, err, "2 of 4 voters are up, a leader needs 3")
		require.Zero(t, log.count("no leader for"))
		time.Sleep(2 * time.Second)
		require.Equal(t, 2, log.count("no leader for 10s"), "of each")
		time.Sleep(30 * time.Minute)
		require.Equal(t, 2, log.count("no leader for 1m0s"))
		require.Equal(t, 2, log.count("no leader for 20m0s"))
		require.Contains(t, c.nodes["n1"].Status().String(), " no-leader-for=30m1")

		c.start("n3")
		c.leader()
		require.Equal(t, 2, log.count("there is a leader again"))
		c.stopAll()
	})
}

func TestSurvivorNamesTheVotersThatHaveLostTheirLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.write(c.leader(), 0, 1)
		c.converge()
		c.stopAll()
		c.change = func(o *node.Options) { o.Bootstrap = node.BootstrapNever }
		c.dirs["n1"], c.dirs["n2"] = t.TempDir(), t.TempDir()
		c.start("n1")
		c.start("n2")

		_, err := c.start("n3").Apply(within(t, 10*time.Second), []byte("x"))

		require.ErrorContains(t, err, "3 of 3 voters are up, a leader needs 2, but [n1 n2] have lost their logs")
		c.stopAll()
	})
}

func TestEmptyMemberOfAHostNamesTheDefaultMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork(1).Transport("n1:1")
		defer network.Close()
		h, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: network, Logger: logtest.Logger(t)})
		require.NoError(t, err)
		defer h.Stop(t.Context())
		n, err := h.Start(node.Options{Group: "a", StateMachine: &journal{}, Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}})
		require.NoError(t, err)

		_, err = n.Apply(within(t, time.Second), []byte("x"))

		require.ErrorContains(t, err, "is not set in a Host")
	})
}

// TestMembersSayThatALeaseDelaysTheElection restarts a group just after its election timeout was lowered. All voters
// run, so none of them may be reported as silent.
func TestMembersSayThatALeaseDelaysTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores := map[raft.PeerID]*memoryStore{"n1": {}, "n2": {}, "n3": {}}
		c := newCluster(t, 3, func(o *node.Options) {
			o.ElectionTimeout, o.Store, o.LeaseReads = time.Second, stores[o.ID], true
		})
		leader, follower := c.leader(), c.follower().Status().ID
		time.Sleep(time.Second)
		require.NoError(t, leader.Tune(node.Tuning{ElectionTimeout: 30 * time.Second, HeartbeatInterval: 100 * time.Millisecond}))
		time.Sleep(time.Second)
		require.NoError(t, leader.Tune(node.Tuning{}))
		c.net.Partition([]string{"n1:1"}, []string{"n2:1"}, []string{"n3:1"})
		for id := range stores {
			c.stop(id)
		}
		c.net.Heal()
		for id := range stores {
			c.start(id)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.nodes[follower].Apply(ctx, []byte("x"))
		require.ErrorContains(t, err, "no leader for 10s; this member has promised a lease")
		require.ErrorContains(t, err, "can't vote for another 20s")
		require.NotContains(t, err.Error(), "does not answer")

		time.Sleep(20 * time.Second)
		c.leader()
		c.stopAll()
	})
}

func TestMembersSayThatOnlyVotersWithNeverLeaderAreUp(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		stores := map[raft.PeerID]*memoryStore{"n1": {}, "n2": {}, "n3": {}}
		c := newCluster(t, 3, func(o *node.Options) {
			o.Store, o.Logger = stores[o.ID], slog.New(slog.NewTextHandler(&log, nil))
			o.Peers = slices.Clone(o.Peers)
			for i := 1; i < len(o.Peers); i++ {
				o.Peers[i].Priority = raft.NeverLeader
			}
			if log.count("no leader for") > 0 {
				o.Peers = nil
			}
		})
		c.leader()
		time.Sleep(time.Second)
		c.stop("n1")
		time.Sleep(15 * time.Second)
		require.Equal(t, 2, log.count("no leader for 10s: n1 at n1:1 "))
		require.Equal(t, 2, log.count("start one of them, because all other voters have the priority "+
			"NeverLeader. A leader also needs 2 of the 3 voters"))
		require.Zero(t, log.count("voters are up"), "they don't ask each other")

		stores["n1"] = &memoryStore{}
		c.start("n1")
		time.Sleep(30 * time.Second)
		require.Same(t, c.nodes["n1"], c.leader())
		require.Equal(t, 1, log.count("leads despite its priority NeverLeader"))
		c.stopAll()
	})
}
