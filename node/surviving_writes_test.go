package node_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// withSurvivors runs a test on the learners n2 to n4 of a group whose voter is lost. Only n4 has the last 5 of 10 writes.
func withSurvivors(t *testing.T, test func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer)) {
	slow.Test(t)
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := newCluster(t, 1, func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
			o.Snapshot = node.SnapshotPolicy{TrailingEntries: -1, Keep: 1}
		})
		all := c.join(2, 3, 4)
		c.changed(c.leader(), node.AddLearner(all...))
		c.write(c.leader(), 0, 5)
		c.converge()
		c.net.Partition([]string{c.addr("n2"), c.addr("n3")})
		c.write(c.nodes["n4"], 5, 10)
		c.stop("n1")
		time.Sleep(10 * electionTimeout)
		c.net.Heal()
		test(t, c, all, log)
	})
}

func TestResetPeersRefusesBesideALongerLog(t *testing.T) {
	withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, _ *logBuffer) {
		ctx := within(t, time.Minute)
		// An earlier attempt, with a voter that does not exist, must not make the log of n3 look newer.
		require.NoError(t, c.nodes["n3"].ResetPeers(ctx, []raft.Peer{peer(3), peer(9)}))

		for _, id := range []raft.PeerID{"n2", "n3"} {
			err := c.nodes[id].ResetPeers(ctx, all)
			refused(t, err, raft.ErrBadConfiguration, raft.NotAppended)
			require.ErrorContains(t, err, "Reset the peers on n4 instead")
		}
		require.NoError(t, c.nodes["n4"].ResetPeers(ctx, all, node.DryRun()))

		c.stop("n3")
		require.NoError(t, c.nodes["n4"].ResetPeers(ctx, []raft.Peer{peer(2), peer(4)}))
		require.Len(t, c.converge(), 10)
	})
}

func TestSurvivorKeepsWritesThatARecoveryHasDropped(t *testing.T) {
	for _, when := range []string{"at once", "after its own snapshot", "after the leader's snapshot"} {
		t.Run(when, func(t *testing.T) {
			withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer) {
				survivor, writes := c.nodes["n4"], c.machine["n4"].all()
				delete(c.nodes, "n4") // it will know no leader
				defer func() { c.nodes["n4"] = survivor }()
				switch when {
				case "after its own snapshot":
					c.snapshot(survivor)
				case "after the leader's snapshot":
					c.net.Partition([]string{c.addr("n4")})
				}

				require.NoError(t, c.nodes["n2"].ResetPeers(within(t, time.Minute), all, node.Force()))
				c.write(c.leader(), 100, 120)
				c.snapshot(c.leader())
				c.net.Heal()
				time.Sleep(30 * electionTimeout)

				require.Equal(t, writes, c.machine["n4"].all())
				for _, n := range []*node.Node{survivor, c.leader()} {
					problems := fmt.Sprint(n.Health().Problems)
					require.Contains(t, problems, "keep its directory")
					require.NotContains(t, problems, "lost its log")
				}
				require.Zero(t, log.count("the disk has lost writes"))
			})
		})
	}
}

func TestNewMemberThatListsItselfIsToldToBeAdded(t *testing.T) {
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		c.write(leader, 0, 1)
		c.peers, c.dirs["n4"] = append(c.peers, peer(4)), t.TempDir()
		n := c.start("n4")
		time.Sleep(10 * electionTimeout)

		advice := fmt.Sprint(n.Health().Problems)
		require.Contains(t, advice, "add it there")
		require.NotContains(t, advice, "start them")

		c.changed(leader, node.Add(peer(4)))
		require.Len(t, c.converge(), 1)
	})
}
