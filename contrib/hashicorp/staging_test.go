package raft

import (
	"io"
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
	r, p := &Raft{network: trans}, jraft.Peer{ID: "a", Addr: peerAddr(trans.LocalAddr())}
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

// foundWithSnapshot starts n voters with short timeouts. A server that joins them needs a snapshot.
func foundWithSnapshot(g *testGroup, n int) *testMember {
	g.prepare = func(m *testMember) {
		m.setTimeouts(100 * time.Millisecond)
		m.config.TrailingLogs = 0
	}
	a := g.found(n)
	g.write(a, "x", "y", "z")
	g.must(a.Snapshot())
	return a
}

func TestSameJoinOfAServerThatWaitsInRestore(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := foundWithSnapshot(g, 2)
		g.wrap = func(l *list) FSM { return gatedList{l} }
		late, begun := g.add(), time.Now()
		err, took := a.AddVoter(late.ID, late.Address, 0, 0).Error(), time.Since(begun)
		close(late.state.gate)
		require.NoError(g, err)
		require.Less(g, took, 10*a.config.HeartbeatTimeout)
		g.allHave("x", "y", "z")
		require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
	})
}

// slowRestorer needs most of a second to restore a snapshot.
type slowRestorer struct{ *list }

func (s slowRestorer) Restore(r io.ReadCloser) error {
	time.Sleep(950 * time.Millisecond)
	return s.list.Restore(r)
}

func TestSameServerThatRestoresSlowlyIsAVoterAfterItsJoin(t *testing.T) {
	for _, looks := range []bool{false, true} {
		compare(t, func(g *testGroup) {
			a := foundWithSnapshot(g, 2)
			g.wrap = func(l *list) FSM { return slowRestorer{l} }
			b := g.add()
			join := a.AddVoter(b.ID, b.Address, 0, 0)
			g.must(join)
			if looks {
				require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
			}
			settle()
			g.must(a.DemoteVoter(b.ID, join.Index(), 0))
		})
	}
}

// A leader whose FSM is blocked for five timeouts is replaced, and the promotion of a slow server takes longer.
func TestGetConfigurationAfterASlowJoinKeepsTheLeader(t *testing.T) {
	for _, isInFSM := range []bool{true, false} {
		run(t, ours, func(g *testGroup) {
			g.prepare = func(m *testMember) {
				m.setTimeouts(50 * time.Millisecond)
				m.config.TrailingLogs = 0
			}
			a := g.found(3)
			g.write(a, "x")
			settle()
			for _, m := range g.members {
				g.must(m.Snapshot())
			}
			g.wrap = func(l *list) FSM { return slowRestorer{l} }
			b, term := g.add(), a.Stats()["term"]
			g.must(a.AddVoter(b.ID, b.Address, 0, 0))

			if isInFSM {
				a.state.setHook(func(*Log) { a.GetConfiguration() })
			} else {
				unlocked := make(chan struct{})
				a.state.setHook(func(*Log) { <-unlocked })
				go func() {
					a.GetConfiguration()
					close(unlocked)
				}()
			}
			first := a.Apply([]byte("y"), 0)
			time.Sleep(10 * time.Millisecond)
			g.write(a, "z")

			g.must(first)
			settle()
			require.Equal(g, term, a.Stats()["term"])
			require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
		})
	}
}

func TestServerThatRestoresSlowlyCanTakeOverRightAfterItsJoin(t *testing.T) {
	for _, handOver := range []func(from, to *testMember) Future{
		func(from, to *testMember) Future { return from.LeadershipTransferToServer(to.ID, to.Address) },
		func(from, _ *testMember) Future { return from.RemoveServer(from.ID, 0, 0) },
		func(from, _ *testMember) Future { return from.DemoteVoter(from.ID, 0, 0) },
	} {
		run(t, ours, func(g *testGroup) {
			a := foundWithSnapshot(g, 1)
			g.wrap = func(l *list) FSM { return slowRestorer{l} }
			b := g.add()
			g.must(a.AddVoter(b.ID, b.Address, 0, 0))
			g.must(handOver(a, b))
			require.Same(g, b, g.leader())
		})
	}
}

func TestServersThatRestoreSlowlyOutliveTheFounder(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := foundWithSnapshot(g, 1)
		g.wrap = func(l *list) FSM { return slowRestorer{l} }
		for _, m := range []*testMember{g.add(), g.add()} {
			g.must(a.AddVoter(m.ID, m.Address, 0, 0))
		}
		g.must(a.Shutdown())
		g.write(g.leader(), "w")
	})
}

func TestServerThatStartsWithinASecondIsAVoterAfterItsJoin(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := foundWithSnapshot(g, 2)
		late := g.add()
		g.isolate(late)
		join := a.AddVoter(late.ID, late.Address, 0, 0)
		time.Sleep(900 * time.Millisecond)
		g.connect(late)
		g.must(join)
		require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
	})
}

// twoFounders starts two servers that each bootstrap a group, and lead it in the same term.
func twoFounders(g *testGroup) (a, b *testMember) {
	a, b = g.add(), g.add()
	g.fails(nil, a.BootstrapCluster(only(a)), b.BootstrapCluster(only(b)))
	settle()
	return a, b
}

func TestServerThatLeadsItselfIsRefused(t *testing.T) {
	for _, isInLaterTerm := range []bool{false, true} {
		run(t, ours, func(g *testGroup) {
			a, b := twoFounders(g)
			if isInLaterTerm {
				g.restart(b)
				settle()
			}
			require.ErrorIs(g, a.AddVoter(b.ID, b.Address, 0, 0).Error(), errOtherGroup)
			require.ErrorIs(g, a.AddNonvoter(b.ID, b.Address, 0, 0).Error(), errOtherGroup)
			require.Equal(g, only(a), a.GetConfiguration().Configuration())

			g.isolate(b)
			g.must(a.AddVoter(b.ID, b.Address, 0, 0))
			g.connect(b)
			require.ErrorIs(g, a.AddVoter(b.ID, b.Address, 0, 0).Error(), errOtherGroup, "a server that is Staging")

			b.store = NewInmemStore()
			g.restart(b)
			g.must(a.AddVoter(b.ID, b.Address, 0, 0))
			g.write(a, "x")
			g.allHave("x")
		})
	}
}

func TestServerInALaterTermJoinsOnlyIfItCanAnswer(t *testing.T) {
	for _, wasMember := range []bool{false, true} {
		run(t, ours, func(g *testGroup) {
			a, b := g.found(1), g.add()
			if wasMember { // it then knows the leader's address
				g.must(a.AddVoter(b.ID, b.Address, 0, 0))
				g.must(a.RemoveServer(b.ID, 0, 0))
			}
			g.must(b.Shutdown())
			require.NoError(g, b.store.SetUint64([]byte(keyTerm), 50))
			g.restart(b)
			settle()
			err := a.AddVoter(b.ID, b.Address, 0, 0).Error()
			if !wasMember {
				require.ErrorIs(g, err, errOtherGroup)
				return
			}
			require.NotErrorIs(g, err, errOtherGroup) // the leader steps down, which may fail the call
			g.must(g.leader().AddVoter(b.ID, b.Address, 0, 0))
			g.write(g.leader(), "x")
			g.allHave("x")
		})
	}
}

func FuzzJoinAnswer(f *testing.F) {
	f.Add(joinAnswer{2, jraft.LogID{Term: 2, Index: 3}, true, "a"}.encode())
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		answer := decodeJoinAnswer(b)
		require.Equal(t, answer, decodeJoinAnswer(answer.encode()))
	})
}

func TestSameJoinOfAServerThatLeadsItselfInALowerTerm(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b := twoFounders(g)
		g.restart(a)
		settle()
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.see(a.GetConfiguration().Configuration())
		g.write(a, "x")
		g.allHave("x")
	})
}

// rivalInALowerTerm starts two groups of one server. Server b has committed three commands that a lacks.
func rivalInALowerTerm(g *testGroup) (a, b *testMember) {
	a, b = twoFounders(g)
	g.write(b, "b", "b", "b")
	g.restart(a)
	settle()
	return a, b
}

func TestServerWithConflictingEntriesIsRefused(t *testing.T) {
	for _, commands := range []int{0, 10} { // the leader's log is shorter, or longer
		run(t, ours, func(g *testGroup) {
			a, b := rivalInALowerTerm(g)
			g.write(a, numbered(commands)...)
			if commands > 0 {
				g.must(a.Snapshot()) // the log keeps its entries
			}
			require.ErrorIs(g, a.AddVoter(b.ID, b.Address, 0, 0).Error(), errOtherGroup)
			require.ErrorIs(g, a.AddNonvoter(b.ID, b.Address, 0, 0).Error(), errOtherGroup)
			require.Equal(g, only(a), a.GetConfiguration().Configuration())
		})
	}
}

func TestStagingServerWithConflictingEntriesGetsNoVote(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, b := rivalInALowerTerm(g)
		g.isolate(b)
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.connect(b)
		for _, item := range numbered(5) {
			settle()
			g.write(a, item)
		}
		require.Equal(g, Staging, a.GetConfiguration().Configuration().Servers[1].Suffrage)
		require.Nil(g, a.api.(*Raft).Node().Status().PendingChange)
	})
}

func TestSameSnapshotReplacesConflictingEntries(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = func(m *testMember) { m.config.TrailingLogs = 0 }
		a, b := rivalInALowerTerm(g)
		g.write(a, numbered(10)...)
		g.must(a.Snapshot())
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.allHave(numbered(10)...)
	})
}

// Entries with the same index and term count as equal.
func TestSameServerKeepsCommandsWhoseConflictIsInvisible(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b := twoFounders(g)
		g.write(a, "a")
		g.write(b, "b")
		g.restart(a)
		g.must(g.leader().AddVoter(b.ID, b.Address, 0, 0))
		g.write(a, "x")
		settle()
		require.Equal(g, []string{"b", "x"}, b.state.all())
	})
}

func TestServerWithoutTheJoinCheckIsAdded(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, b, c := g.found(1), g.add(), g.add()
		settle()
		for _, m := range g.members {
			m.api.(*Raft).transport.Unregister(joinCheckGroup)
		}
		g.fails(nil, a.AddVoter(b.ID, b.Address, 0, 0), a.AddNonvoter(c.ID, c.Address, 0, 0))
		g.write(a, "x")
		g.allHave("x")
	})
}
