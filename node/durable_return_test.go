package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestDatabaseCatchesUpFromTheLog(t *testing.T) {
	slow.Test(t)
	const missed = 10_200
	for name, test := range map[string]struct {
		trailingEntries int
		isTuned         bool
		restores        int64
	}{
		"by default":                   {},
		"after Tune":                   {isTuned: true},
		"not beyond a program's limit": {trailingEntries: 10_000, restores: 1},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			kept := map[raft.PeerID]*journal{"n1": {}, "n2": {}, "n3": {}}
			c := newCluster(t, 3, func(o *node.Options) {
				calm(o)
				o.StateMachine, o.Snapshot.TrailingEntries = database{kept[o.ID]}, test.trailingEntries
			})
			lead, away := c.awaitAllVotes(), c.follower().Status().ID
			c.stop(away)
			for i := range 2 {
				c.write(lead, i*missed/2, (i+1)*missed/2)
				time.Sleep(time.Second)
				for _, n := range c.nodes {
					c.snapshot(n)
					if test.isTuned {
						require.NoError(t, n.Tune(n.Tuning()))
					}
				}
			}
			_, err := lead.TransferLeadership(t.Context(), c.follower().Status().ID)
			require.NoError(t, err)
			c.start(away)
			require.Len(t, c.converge(), missed)
			require.Equal(t, test.restores, kept[away].restores.Load())
		})
	}
}
