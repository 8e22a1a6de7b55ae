package node_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestRestoreThatWouldFillTheWitnessIsRefused(t *testing.T) {
	slow.Test(t)
	const limit = 256 << 10
	small := func(o *node.Options) {
		if o.Witness {
			o.Snapshot.CatchUpBytes = limit
		}
	}
	withWitness(t, small, func(t *testing.T, g *trio) {
		leader := g.nodes["n1"]
		g.write("n1", string(bytes.Repeat([]byte("x"), 2*limit)))
		var backup bytes.Buffer
		_, err := leader.Backup(g.soon(), &backup)
		require.NoError(t, err)
		require.NoError(t, leader.Restore(g.soon(), bytes.NewReader(backup.Bytes())), "both full voters are up")
		g.awaitSpare()

		g.crash("n2")
		last := leader.Status().Last
		err = leader.Restore(g.soon(), &backup)

		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.ErrorContains(t, err, "the witness can keep only")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		require.Equal(t, last, leader.Status().Last)
		g.write("n1", "later")
	})
}

func TestRestoreOnAFollowerIsCheckedAgainstTheWitnessLimit(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		leader, follower := g.nodes["n1"], g.nodes["n2"]
		for _, id := range []raft.PeerID{"n3", "n4"} {
			g.startEmpty(id)
			_, err := leader.ChangePeers(g.soon(), node.Add(peerNamed(id)))
			require.NoError(t, err)
		}
		g.writeBeyondWitnessLimit()
		var backup bytes.Buffer
		_, err := leader.Backup(g.soon(), &backup)
		require.NoError(t, err)
		g.crash("n3")
		require.NoError(t, follower.Restore(g.soon(), bytes.NewReader(backup.Bytes())), "three full voters are up")

		g.crash("n4")
		err = follower.Restore(g.soon(), &backup)

		require.ErrorIs(t, err, raft.ErrDiskFull)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		g.write("n1", "later")
	})
}
