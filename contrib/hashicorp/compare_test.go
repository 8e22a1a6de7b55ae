package raft

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

// compare plays a scenario on both libraries. Each must pass its checks, and see the same.
func compare(t *testing.T, scenario func(*testGroup)) {
	require.Equal(t, run(t, theirs, scenario), run(t, ours, scenario))
}

func TestSameMethods(t *testing.T) {
	for their, our := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[*hraft.Raft]():             reflect.TypeFor[*Raft](),
		reflect.TypeFor[*hraft.Observer]():         reflect.TypeFor[*Observer](),
		reflect.TypeFor[*hraft.NetworkTransport](): reflect.TypeFor[*NetworkTransport](),
		reflect.TypeFor[*hraft.TCPStreamLayer]():   reflect.TypeFor[*TCPStreamLayer](),
	} {
		for want := range their.Methods() {
			got, ok := our.MethodByName(want.Name)
			require.True(t, ok, "%v.%s", our, want.Name)
			require.Equal(t, want.Type.String(), got.Type.String())
		}
	}
}

func TestSameBootstrap(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b, c := g.add(), g.add(), g.add()
		g.see(a.State(), a.LastContact(), a.GetConfiguration().Configuration())
		g.see(HasExistingState(a.store, a.store, a.snaps))
		g.fails(ErrNotLeader, a.Apply(nil, 0))
		g.fails(ErrNothingNewToSnapshot, a.Snapshot())
		g.fails(ErrNotVoter, a.BootstrapCluster(only(b)))
		require.Error(g, a.BootstrapCluster(only(a, a)).Error())
		g.must(a.BootstrapCluster(only(a, b, c)))
		g.write(g.leader(), "x")
		g.allHave("x")
		g.fails(ErrCantBootstrap, a.BootstrapCluster(only(a)), b.BootstrapCluster(only(b)))
	})
}

func TestSameLoneFounderJoinsAnExistingGroup(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b := g.found(1), g.add()
		g.write(a, "x")
		g.must(b.BootstrapCluster(only(b)))
		time.Sleep(b.config.HeartbeatTimeout / 2)
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.allHave("x")
	})
}

// The log begins with a configuration in which this member is the only voter.
func TestSameFirstMemberRejoinsWithoutData(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b, c := g.found(1), g.add(), g.add()
		items := slices.Repeat([]string{strings.Repeat("x", 1<<20)}, 6)
		g.write(a, items...)
		g.fails(nil, a.AddVoter(b.ID, b.Address, 0, 0), a.AddVoter(c.ID, c.Address, 0, 0))
		g.must(a.RemoveServer(a.ID, 0, 0))
		leader := g.leader()
		term := leader.Stats()["term"]
		a.store = NewInmemStore()
		g.restart(a)
		g.must(leader.AddVoter(a.ID, a.Address, 0, 0))
		g.allHave(items...)
		require.Equal(g, term, a.Stats()["term"])
	})
}

func TestSameCommands(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(1)
		for _, l := range []Log{
			{Data: []byte("x")}, {}, {Data: []byte("y"), Extensions: []byte("e")},
			{Data: packCommand(&Log{Type: LogBarrier})},
		} {
			f := a.ApplyLog(l, time.Second)
			g.see(f.Error(), f.Index(), f.Response(), a.Barrier(0).Error(), a.VerifyLeader().Error())
			require.NoError(g, a.store.GetLog(f.Index(), &l))
			g.see(l.Type, l.Term, l.Data, l.Extensions, l.AppendedAt.IsZero())
		}
		settle()
		s := a.Stats()
		g.see(slices.Sorted(maps.Keys(s)), s["last_log_index"], s["last_log_term"], s["state"],
			s["latest_configuration"], s["num_peers"], s["last_contact"], a.api)
		before := a.state.all()
		g.see(before)
		g.restart(a)
		g.allHave(before...)
		g.write(a, strings.Repeat("x", 5<<20))
	})
}

func TestSameErrors(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		b := g.members[1]
		g.see(b.LeaderWithID())
		require.Less(g, time.Since(b.LastContact()), time.Second)
		g.fails(ErrNotLeader, b.Apply(nil, 0), b.Barrier(0), b.VerifyLeader(), b.LeadershipTransfer(),
			b.RemoveServer(a.ID, 0, 0), finished(b.Restore(&SnapshotMeta{}, nil, 0)))
		g.isolate(a)
		g.fails(ErrLeadershipLost, a.Apply(nil, 0), a.Barrier(0), a.VerifyLeader())
		g.must(a.Shutdown())
		g.fails(ErrRaftShutdown, a.Apply(nil, 0), a.Barrier(0), a.Snapshot(),
			a.RemoveServer(b.ID, 0, 0), a.BootstrapCluster(only(a)))
		g.see(a.State())
		g.see(a.LeaderWithID())
	})
}

func TestSameBackPressure(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(1)
		futures := []ApplyFuture{a.Apply([]byte("wait"), 0)}
		for begin := time.Now(); time.Since(begin) == 0; {
			futures = append(futures, a.Apply(nil, time.Millisecond))
		}
		last := len(futures) - 1
		time.AfterFunc(time.Second, func() { close(a.state.gate) })
		g.fails(ErrEnqueueTimeout, futures[last])
		futures[last] = a.Apply(nil, 0)
		for i, f := range futures {
			require.NoError(g, f.Error())
			require.Equal(g, i+1, f.Response())
		}
	})
}

func TestSameMembership(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b, c, d := g.found(1), g.add(), g.add(), g.add()
		g.fails(nil, a.AddVoter(b.ID, b.Address, 0, 0), a.AddVoter(c.ID, c.Address, 0, 0))
		step := func(f IndexFuture) uint64 {
			g.see(f.Error() == nil, a.GetConfiguration().Configuration())
			return f.Index()
		}
		old := step(a.AddNonvoter(d.ID, "elsewhere", 0, 0))
		step(a.AddVoter(d.ID, d.Address, old, 0))
		step(a.RemoveServer(d.ID, old, 0))
		step(a.AddVoter(d.ID, d.Address, 0, 0))
		step(a.AddNonvoter(d.ID, d.Address, 0, 0))
		step(a.DemoteVoter(d.ID, 0, 0))
		step(a.DemoteVoter(d.ID, 0, 0))
		step(a.DemoteVoter("nobody", 0, 0))
		step(a.AddNonvoter("twin", d.Address, 0, 0))
		step(a.AddNonvoter("homeless", "", 0, 0))
		step(a.RemoveServer("nobody", 0, 0))
		step(a.RemoveServer(d.ID, 0, 0))
		step(a.RemoveServer(a.ID, 0, 0))
		g.write(g.leader(), "x")
		g.see(a.State())
	})
}

func TestSameLeadership(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		b, notify := g.members[1], make(chan bool, 4)
		b.config.NotifyCh = notify
		g.restart(b)
		settle()
		g.see(<-a.LeaderCh(), a.LeadershipTransferToServer(a.ID, a.Address).Error() == nil)
		g.must(a.LeadershipTransferToServer(b.ID, b.Address))
		g.see(g.leader().ID, <-a.LeaderCh(), <-notify)
		g.must(b.Shutdown())
		g.see(<-notify, len(notify))
	})
}

func TestSameObservations(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b, observed := g.add(), g.add(), &list{}
		note := func(data any) bool {
			if f, ok := data.(FailedHeartbeatObservation); ok {
				data = f.PeerID
			}
			if data != Candidate { // it lasts for no time here
				observed.Apply(&Log{Data: fmt.Appendf(nil, "%T %[1]v", data)})
			}
			return false
		}
		switch r := a.api.(type) {
		case *Raft:
			r.RegisterObserver(NewObserver(nil, false, func(o *Observation) bool { return note(o.Data) }))
		case *hraft.Raft:
			r.RegisterObserver(
				hraft.NewObserver(nil, false, func(o *hraft.Observation) bool { return note(o.Data) }))
		}
		g.must(a.BootstrapCluster(only(a)))
		g.must(g.leader().AddNonvoter(b.ID, b.Address, 0, 0))
		g.isolate(b)
		settle()
		g.connect(b)
		settle()
		g.must(a.RemoveServer(b.ID, 0, 0))
		settle()
		g.seen = slices.Compact(observed.all())
		require.Len(g, g.seen, 6)
	})
}

func TestSameSnapshots(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, large := g.found(1), strings.Repeat("x", 2*chunkBytes)
		g.write(a, "x", large)
		a.state.Apply(&Log{Data: []byte("outside the log")})
		require.Error(g, a.ReloadConfig(ReloadableConfig{}))
		c := a.ReloadableConfig()
		c.TrailingLogs, c.SnapshotThreshold = 1, 3
		require.NoError(g, a.ReloadConfig(c))
		f := a.Snapshot()
		g.must(f)
		g.see(a.store.FirstIndex())
		meta, content, err := f.Open()
		require.NoError(g, err)
		g.see(meta.Index, meta.Term, meta.Size, meta.Configuration, a.ReloadableConfig())
		g.see(io.Copy(io.Discard, content))
		b := g.add()
		g.must(a.AddNonvoter(b.ID, b.Address, 0, 0))
		g.allHave("x", large, "outside the log")

		for range 2 { // first below the threshold
			g.write(a, "y")
			time.Sleep(2 * c.SnapshotInterval)
			g.see(a.Stats()["last_snapshot_index"])
		}
		b.config.NoSnapshotRestoreOnStart = true
		g.restart(b)
		settle()
		g.see(b.state.all(), b.state.restores)
	})
}

func TestSameRestoreAndWayBack(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, backup := g.found(3), `["restored"]`
		g.write(a, "x")
		meta := &SnapshotMeta{Version: 1, Index: 500, Size: int64(len(backup))}
		require.Error(g, a.Restore(meta, strings.NewReader(backup[1:]), 0))
		require.NoError(g, a.Restore(meta, strings.NewReader(backup), 0))
		f := a.Apply([]byte("y"), 0)
		g.must(f)
		require.Greater(g, f.Index(), meta.Index)
		g.allHave("restored", "y")
		for _, m := range g.members {
			for i := range f.Index() {
				var l Log
				require.False(g, m.store.GetLog(i, &l) == nil && l.Type == logRestore)
			}
		}
		g.moveTo(theirs)
		g.allHave("restored", "y")
	})
}

func TestSameRecovery(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		g.write(a, "x")
		g.must(a.Snapshot())
		g.write(a, "y")
		settle()
		g.stop()
		require.NoError(g, RecoverCluster(a.config, &list{}, a.store, a.store, a.snaps, a.trans, only(a)))
		g.members = g.members[:1]
		g.restart(a)
		b := g.add()
		g.must(g.leader().AddVoter(b.ID, b.Address, 0, 0))
		g.allHave("x", "y")
	})
}

// twoOfFive stops a group of five, and returns its survivors. Only the first one has the command "y".
func (g *testGroup) twoOfFive() []*testMember {
	a := g.found(5)
	g.write(a, "x")
	settle()
	g.must(g.members[1].Shutdown())
	g.write(a, "y")
	g.stop()
	g.members = g.members[:2]
	return g.members
}

func TestSameRecoveryOfEachSurvivor(t *testing.T) {
	compare(t, func(g *testGroup) {
		survivors := g.twoOfFive()
		for _, m := range slices.Backward(survivors) {
			require.NoError(g, RecoverCluster(m.config, &list{}, m.store, m.store, m.snaps, m.trans, only(survivors...)))
			g.restart(m)
		}
		g.allHave("x", "y")
	})
}

func TestForcedResetOfEachSurvivorKeepsTheLongestLog(t *testing.T) {
	for range 16 {
		run(t, ours, func(g *testGroup) {
			survivors := g.twoOfFive()
			var voters []jraft.Peer
			for _, m := range survivors {
				status := m.api.(*Raft).Node().Status()
				p, _ := status.Configuration.Peer(status.ID)
				voters = append(voters, p)
			}
			for _, m := range survivors {
				g.restart(m)
				n := m.api.(*Raft).Node()
				require.NoError(g, n.ResetPeers(g.Context(), voters, node.Force()))
				g.must(m.Shutdown())
			}
			g.moveTo(ours)
			g.allHave("x", "y")
		})
	}
}

// Each library replays what the other has written. Neither may show an entry that opens a term, a
// barrier, or the second half of a joint change.
func TestSameEntriesThereAndBack(t *testing.T) {
	for _, wrap := range kindsOfFSM {
		compare(t, func(g *testGroup) {
			g.wrap = wrap
			a := g.found(3)
			for _, next := range []library{theirs, ours, theirs, ours} {
				m := g.add()
				g.must(a.AddVoter(m.ID, m.Address, 0, 0))
				g.must(a.Barrier(0))
				f := a.ApplyLog(Log{Data: []byte("x"), Extensions: []byte("e")}, 0)
				g.must(f)
				before := a.state.all()
				g.see(f.Response(), before)
				a = g.moveTo(next)
				g.allHave(before...)
			}
		})
	}
}

func TestSameLastContactOfAnIdleFollower(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = func(m *testMember) { m.setTimeouts(5 * time.Second) }
		g.found(2)
		for range 100 {
			time.Sleep(137 * time.Millisecond)
			require.Less(g, time.Since(g.members[1].LastContact()), 150*time.Millisecond)
		}
	})
}

// The round trip takes several heartbeat intervals.
func TestSameTransferOverASlowLink(t *testing.T) {
	for phase := range 8 {
		compare(t, func(g *testGroup) {
			g.prepare = func(m *testMember) {
				m.setTimeouts(10 * time.Second)
				m.delay = 800 * time.Millisecond
			}
			a := g.found(2)
			settle()
			time.Sleep(time.Duration(phase) * 100 * time.Millisecond)
			g.must(a.LeadershipTransfer())
			require.Same(g, g.members[1], g.leader())
		})
	}
}
