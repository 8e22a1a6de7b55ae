package node_test

import (
	"testing"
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
