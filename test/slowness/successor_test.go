package slowness

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func thirdIsWitness(_ *testing.T, m *machine, o *node.Options) {
	o.Peers = append(o.Peers[:2:2], raft.Peer{ID: "n3", Addr: "n3:1", Priority: raft.Witness})
	if m.ID == "n3" {
		o.Witness, o.StateMachine = true, nil
	}
}

func TestWitnessIsNoFasterVoter(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		leader, others := start(t, thirdIsWitness)
		slowRuns(leader)
		slowRuns(others[0])
		load(t, 12*time.Second, others[:1])
		require.True(t, leader.leads())
		require.NotContains(t, warnings(leader), " slow: ")

		others[0].recover()
		load(t, 12*time.Second, others[:1])
		require.True(t, others[0].leads())
	})
}

func TestOnlyQuickVoterTakesOver(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		leader, others := start(t)
		term := leader.node.Status().Term
		slowRuns(leader)
		slowRuns(others[0])
		load(t, 15*time.Second, others[1:])
		require.True(t, others[1].leads())
		require.Equal(t, term+1, others[1].node.Status().Term)
	})
}
