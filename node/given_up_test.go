package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestLostMajorityStartsAgainAfterARecovery(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(0), func(t *testing.T, f *fleet) {
		for _, p := range f.peers {
			f.stop(p.ID)
		}
		_, err := node.Recover(f.dirs["n1"], f.peers[:1])
		require.NoError(t, err)
		f.start("n2")
		f.start("n3")
		f.put("n2", "old side")
		kept := f.leader().Status().ID

		f.start("n1")
		f.put("n1", "new side")
		time.Sleep(30 * time.Second)
		f.stop("n1")
		f.deploy(version(0), "n2", "n3")
		for _, n := range []*node.Node{f.nodes["n2"], f.nodes["n3"]} {
			_, err = n.Apply(within(t, 30*time.Second), []byte("refused"))
			require.ErrorIs(t, err, raft.ErrNoLeader)
			require.ErrorContains(t, err, "recovered without it")
			require.ErrorContains(t, err, "may have acknowledged writes")
			require.ErrorContains(t, err, "start it empty with Options.Bootstrap set to BootstrapNever")
			require.Equal(t, "mismatched", n.Health().Problems[0].Kind)
		}
		require.Positive(t, f.log.count("this member has stopped serving"))

		self, _ := f.configuration(kept).Peer(kept)
		f.stop(kept)
		_, err = node.Recover(f.dirs[kept], []raft.Peer{self})
		require.NoError(t, err)
		f.start(kept)
		f.put(kept, "again")
		require.Equal(t, []string{"old", "old side", "again"}, f.machine[kept].all())
	})
}

// Members that return empty, but may bootstrap, try to create the old group again. Their advice must be what helps.
func TestEmptiedMembersAreAddedAgainAfterARecovery(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		mode := node.BootstrapDefault
		c := newCluster(t, 3, func(o *node.Options) { o.Bootstrap = mode })
		survivor, lost := c.nodes["n1"], c.peers[1:]
		_, err := survivor.Apply(within(t, time.Minute), []byte("kept"))
		require.NoError(t, err)
		stopLost := func() {
			for _, p := range lost {
				c.stop(p.ID)
			}
		}
		startEmpty := func() {
			for _, p := range lost {
				c.dirs[p.ID] = t.TempDir()
				c.start(p.ID)
			}
			time.Sleep(10 * time.Second)
		}
		stopLost()
		time.Sleep(5 * time.Second)
		require.NoError(t, survivor.ResetPeers(within(t, time.Minute), c.peers[:1]))

		startEmpty()
		for _, p := range lost {
			advice := c.nodes[p.ID].Health().Problems[0].Text
			require.Contains(t, advice, "It has acknowledged no writes")
			require.Contains(t, advice, "start it empty with Options.Bootstrap set to BootstrapNever")
		}

		stopLost()
		mode = node.BootstrapNever
		startEmpty()
		require.Len(t, c.changed(survivor, node.Add(lost...)).Voters, 3)
		require.Equal(t, []string{"kept"}, c.converge())
	})
}
