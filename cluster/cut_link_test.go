package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestAProcessThatOnlyTheLeaderMissesIsNotForgotten(t *testing.T) {
	const deadAfter = 15 * time.Second
	bubble.Test(t, func(t *testing.T) {
		r := newRig(t, 3, func(_ *node.HostOptions, o *Options) { o.DeadAfter = deadAfter })
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		far := r.start("n4")
		r.eventually("n4 has joined", func() bool { return len(r.state("n4").Processes()) == 4 })
		leader := far.pilot.Node().Status().Leader
		r.net.SetLink(leader.Addr, rigAddr("n4"), transport.Link{Cut: true})
		r.net.SetLink(rigAddr("n4"), leader.Addr, transport.Link{Cut: true})

		time.Sleep(2 * deadAfter)
		require.Len(t, r.state(leader.ID).Processes(), 4)
		_, err := tallyAdd.Do(r.minute(), far.Group("a"), 1)
		require.NoError(t, err)
		_, err = tallyAdd.Do(r.minute(), far.Group("b"), 1)
		require.ErrorIs(t, err, ErrNoGroup)

		r.kill("n4")
		time.Sleep(deadAfter)
		require.NoError(t, r.up[leader.ID].Create(r.minute(), "b")) // or the next round is far away
		r.eventually("n4 is forgotten", func() bool { return len(r.state(leader.ID).Processes()) == 3 })
	})
}

// The directory's leader can't record a move if it does not reach the group's leader.
func TestSearchTakesADetourIfNoReplicaKnowsTheLeader(t *testing.T) {
	s, route := search{self: "self", timeout: time.Second}, []raft.PeerID{"former", "leader"}
	for s.waited < s.timeout {
		switch h, ok := s.next(route); {
		case !ok:
			require.NoError(t, s.endRound(func() raft.PeerID { return "other" }))
		case h == hop{to: "leader", via: "other"}:
			return
		case h.to == "leader":
			s.unreachable(h, rpc.ErrNotServed)
		default:
			require.NoError(t, s.failed(&groupCall{op: opApply}, h, raft.ErrNotLeader, time.Time{}))
		}
	}
	t.Fatal("the search has taken no detour")
}
