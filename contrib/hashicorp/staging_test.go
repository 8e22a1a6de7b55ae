package raft

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	jraft "github.com/jraft-go/jraft/raft"
)

func TestSameRepeatedAddVoterDoesNotWaitAgain(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		compare(t, func(g *testGroup) {
			g.prepare = func(m *testMember) { m.config.TrailingLogs = 1 }
			a := g.found(2)
			g.write(a, "x", "y", "z")
			g.must(a.Snapshot())
			g.wrap = func(l *list) FSM { return gatedList{l} }
			late := g.add()
			open := sync.OnceFunc(func() { close(late.state.gate) })
			defer open()
			if isDown {
				g.isolate(late)
			}
			g.must(a.AddVoter(late.ID, late.Address, 0, 0))
			for range 4 {
				begun := time.Now()
				g.must(a.AddVoter(late.ID, late.Address, 0, 0))
				require.Less(g, time.Since(begun), 50*time.Millisecond)
				time.Sleep(250 * time.Millisecond)
			}
			require.Error(g, a.AddVoter(late.ID, late.Address, 1, 0).Error(), "prevIndex still counts")
			open()
			g.connect(late)
			g.write(a, "w")
			g.allHave("x", "y", "z", "w")
			require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
		})
	}
}

func TestSameRepeatedAddVoterGivesAVoteToAServerThatHasStarted(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, late := g.found(2), g.add()
		g.isolate(late)
		g.must(a.AddVoter(late.ID, late.Address, 0, 0))
		g.connect(late)
		g.must(a.AddVoter(late.ID, late.Address, 0, 0))
		require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
	})
}

func TestReachabilityOverTCP(t *testing.T) {
	trans, err := NewTCPTransport("127.0.0.1:0", nil, 1, patience, nil)
	require.NoError(t, err)
	r, p := &Raft{transport: namingTransport{network: trans}}, jraft.Peer{ID: "a", Addr: peerAddr(trans.LocalAddr())}
	require.Eventually(t, func() bool { return r.isReachable(t.Context(), p) }, patience, time.Millisecond)
	require.NoError(t, trans.Close())
	require.False(t, r.isReachable(t.Context(), p))
}

func TestAddVoterWaitsAgainAtAnotherAddress(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, late := g.found(1), g.add()
		g.must(a.AddVoter(late.ID, "mistyped:1", 0, 0))
		g.must(a.AddVoter(late.ID, late.Address, 0, 0))
		require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
	})
}
