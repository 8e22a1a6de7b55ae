package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestAProcessThatOnlyTheLeaderMissesIsNotForgotten(t *testing.T) {
	slow.Test(t)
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

func TestAProcessJoinsWithoutALinkToTheLeader(t *testing.T) {
	slow.Test(t)
	refused, silent := transport.Link{Cut: true}, transport.Link{Drop: 1}
	for name, c := range map[string]struct {
		to, from transport.Link
		emptied  bool
	}{
		"both": {to: silent, from: silent}, "to the leader": {to: refused},
		"from the leader": {from: refused}, "emptied": {to: refused, emptied: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Parallel(t)
			bubble.Test(t, func(t *testing.T) {
				r := newRig(t, 3)
				require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
				if c.emptied {
					r.start("n4")
					r.eventually("n4 has joined", func() bool { return !r.up["n4"].needsLeader() })
					r.kill("n4")
					r.wipe("n4")
				}
				leader := rigAddr(r.leader().hostOpts.ID)
				r.net.SetLink(rigAddr("n4"), leader, c.to)
				r.net.SetLink(leader, rigAddr("n4"), c.from)
				far := r.start("n4")
				_, err := tallyAdd.Do(r.within(20*time.Second), far.Group("a"), 1, typed.Key("k"))
				require.NoError(t, err)
				time.Sleep(5 * time.Second)
				term := far.pilot.Node().Status().Term
				time.Sleep(12 * time.Second)
				require.Equal(t, term, far.pilot.Node().Status().Term, "the handovers have ended")
			})
		})
	}
}

func TestAProcessThatHearsNobodyMovesNoLeader(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		member := r.leader().pilot.Node()
		term := member.Status().Term
		for _, id := range r.ids() {
			r.net.SetLink(rigAddr(id), rigAddr("n4"), transport.Link{Cut: true})
		}
		r.start("n4")
		time.Sleep(12 * time.Second)
		require.Equal(t, term, member.Status().Term)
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
