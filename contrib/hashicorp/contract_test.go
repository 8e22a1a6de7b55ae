package raft

import (
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	jraft "github.com/jraft-go/jraft/raft"
)

// These tests are for what the interfaces of hashicorp/raft allow a program to rely on.

// fragile fails to restore while it has failures left, and loses its state in the attempt.
type fragile struct {
	*list
	failures *atomic.Int32
}

func (s fragile) Restore(r io.ReadCloser) error {
	if s.failures.Add(-1) >= 0 {
		return errors.Join(errors.New("not now"), s.list.Restore(io.NopCloser(strings.NewReader("[]"))))
	}
	return s.list.Restore(r)
}

func TestSameFailedRestoreIsTriedAgain(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = func(m *testMember) { m.config.TrailingLogs = 10 }
		a, failures := g.found(1), new(atomic.Int32)
		g.write(a, numbered(50)...)
		g.must(a.Snapshot())
		failures.Store(2)
		g.wrap = func(l *list) FSM { return fragile{l, failures} }
		b := g.add()
		g.must(a.AddNonvoter(b.ID, b.Address, 0, 0))
		g.write(a, "x")
		g.allHave(append(numbered(50), "x")...)
	})
}

func TestNoEntryIsAppliedToAStateThatFailedToRestore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		failures := new(atomic.Int32)
		g.wrap = func(l *list) FSM { return fragile{l, failures} }
		a := g.found(3)
		b, away := g.members[1], g.members[2]
		g.write(a, "first")
		g.allHave("first")
		g.isolate(away)
		g.write(a, "missed")
		c := a.ReloadableConfig()
		c.TrailingLogs = 0
		require.NoError(g, a.ReloadConfig(c))
		g.must(a.Snapshot())
		failures.Store(1 << 20)
		g.connect(away)
		settle()
		g.must(a.LeadershipTransferToServer(b.ID, b.Address)) // it sends entries instead
		g.write(g.leader(), "last")
		settle()
		require.Empty(g, away.state.all())
		failures.Store(0)
		g.allHave("first", "missed", "last")
	})
}

// crashing records the stable store while its state machine holds a backup on trial.
type crashing struct {
	*list
	restored func()
}

func (s crashing) Restore(r io.ReadCloser) error {
	defer s.restored()
	return s.list.Restore(r)
}

func TestDurableStateIsReplacedAfterACrashInATrial(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		var marks []uint64
		g.prepare = func(m *testMember) { m.config.NoSnapshotRestoreOnStart = true }
		g.wrap = func(l *list) FSM {
			return crashing{l, func() {
				mark, _ := g.members[0].store.GetUint64([]byte(keyTrial))
				marks = append(marks, mark)
			}}
		}
		a := g.found(1)
		g.write(a, "x")
		require.Error(g, a.Restore(&SnapshotMeta{Size: 4}, strings.NewReader("junk"), 0))
		g.stop()
		require.Equal(g, []uint64{1, 1}, marks)
		require.NoError(g, a.store.SetUint64([]byte(keyTrial), 1))
		for _, want := range []int{1, 0} {
			g.restart(a)
			require.Equal(g, want, a.state.restores)
		}
	})
}

// slowDisk takes a while for each write of entries.
type slowDisk struct {
	stores
	takes *atomic.Int64
}

func (s slowDisk) StoreLogs(logs []*Log) error {
	time.Sleep(time.Duration(s.takes.Load()))
	return s.stores.StoreLogs(logs)
}

// reader is a state machine that looks for its entries in the LogStore.
type reader struct {
	*list
	member  *testMember
	missing *atomic.Int32
}

func (s reader) find(index uint64) {
	if index > 0 && s.member.store.GetLog(index, new(Log)) != nil {
		s.missing.Add(1)
	}
}

func (s reader) Apply(l *Log) any                                 { s.find(l.Index); return nil }
func (s reader) StoreConfiguration(index uint64, _ Configuration) { s.find(index) }

func TestSameEntriesAreStoredBeforeTheyAreApplied(t *testing.T) {
	for slowest := range 2 { // the leader, or a follower
		compare(t, func(g *testGroup) {
			var missing atomic.Int32
			var takes [3]atomic.Int64
			g.prepare = func(m *testMember) {
				disk := &takes[len(g.members)]
				m.fsm = reader{&list{}, m, &missing}
				m.logs = func(s stores) stores { return slowDisk{s, disk} }
			}
			takes[slowest].Store(int64(20 * time.Millisecond))
			a := g.found(3)
			for range 20 {
				f := a.Apply(nil, 0)
				time.Sleep(time.Millisecond)
				for _, m := range g.members {
					m.fsm.(reader).find(m.CommitIndex())
					m.fsm.(reader).find(m.LastIndex())
				}
				g.must(f)
			}
			settle()
			require.Zero(g, missing.Load())
		})
	}
}

func TestShutdownEndsTheWaitForTheLogStore(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		var takes [3]atomic.Int64
		g.prepare = func(m *testMember) {
			disk := &takes[len(g.members)]
			m.logs = func(s stores) stores { return slowDisk{s, disk} }
		}
		a := g.found(3)
		takes[0].Store(int64(time.Second))
		f := a.Apply([]byte("x"), 0)
		time.Sleep(100 * time.Millisecond)
		g.must(a.Shutdown())
		g.fails(ErrRaftShutdown, f)
		require.Empty(g, a.state.all())
	})
}

func TestEntryOfADeposedLeaderIsNotMistakenForTheCommittedOne(t *testing.T) {
	var s storedEntries
	s.reset(1, 3, []logmanager.Run{{First: 2, Term: 1}})
	committed := jraft.LogID{Term: 2, Index: 3}
	require.False(t, s.has(committed))
	s.truncate(3)
	s.add([]*Log{{Term: 2, Index: 3}})
	require.True(t, s.has(committed))
	require.True(t, s.has(jraft.LogID{Term: 1, Index: 2}))
	require.False(t, s.has(jraft.LogID{Term: 2, Index: 4}))
}

func TestSameVoterIsAddedBeforeItStarts(t *testing.T) {
	for _, nonvoterFirst := range []bool{false, true} {
		compare(t, func(g *testGroup) {
			a := g.found(3)
			b, late := g.members[1], g.add()
			g.must(late.Shutdown())
			g.isolate(late)
			if nonvoterFirst {
				g.must(a.AddNonvoter(late.ID, late.Address, 0, 0))
			}
			g.must(a.AddVoter(late.ID, late.Address, 0, 0))
			g.must(a.LeadershipTransferToServer(b.ID, b.Address))
			g.write(g.moveTo(g.library), "x") // all restart, and the new one starts
			g.allHave("x")
			require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
		})
	}
}

// gatedList restores a snapshot only when its gate is open.
type gatedList struct{ *list }

func (s gatedList) Restore(r io.ReadCloser) error {
	<-s.gate
	return s.list.Restore(r)
}

func TestSameVoterRestoresOnlyAfterItWasAdded(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.prepare = func(m *testMember) { m.config.TrailingLogs = 1 }
		a := g.found(2)
		g.write(a, "x", "y", "z")
		g.must(a.Snapshot())
		g.wrap = func(l *list) FSM { return gatedList{l} }
		late := g.add()
		open := sync.OnceFunc(func() { close(late.state.gate) })
		defer time.AfterFunc(5*time.Second, open).Stop()
		begun := time.Now()
		g.must(a.AddVoter(late.ID, late.Address, 0, 0))
		require.Less(g, time.Since(begun), 5*time.Second, "it has waited for Restore")
		open()
		g.write(a, "w")
		g.allHave("x", "y", "z", "w")
		require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
	})
}

// askingList calls a function before it applies an entry.
type askingList struct {
	*list
	ask func(*Log)
}

func (s askingList) Apply(l *Log) any {
	s.ask(l)
	return s.list.Apply(l)
}

func TestSameEntryIsCommittedWhileItIsApplied(t *testing.T) {
	compare(t, func(g *testGroup) {
		var behind atomic.Int64
		var members sync.Map // by their state
		g.wrap = func(state *list) FSM {
			return askingList{state, func(l *Log) {
				m, _ := members.Load(state)
				if r := m.(api); r.CommitIndex() < l.Index || r.LastIndex() < l.Index {
					behind.Add(1)
				}
			}}
		}
		a := g.found(3)
		for _, m := range g.members {
			members.Store(m.state, m.api)
		}
		g.write(a, slices.Repeat([]string{"x"}, 500)...)
		settle()
		require.Zero(g, behind.Load())
	})
}

func TestVoterThatIsDownCostsNoQuorum(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, late := g.found(1), g.add()
		g.isolate(late)
		suffrage := func() string {
			return a.GetConfiguration().Configuration().Servers[1].Suffrage.String()
		}
		c, begun := a.ReloadableConfig(), time.Now()
		c.HeartbeatTimeout, c.ElectionTimeout = 5*time.Second, 5*time.Second
		require.NoError(g, a.ReloadConfig(c))
		g.must(a.AddVoter(late.ID, late.Address, 0, 0))
		require.Less(g, time.Since(begun), c.HeartbeatTimeout/2)
		g.write(a, "x")
		require.Equal(g, "Staging", suffrage())
		g.must(a.DemoteVoter(late.ID, 0, 0))
		g.connect(late)
		g.allHave("x")
		require.Equal(g, "Nonvoter", suffrage())
	})
}

func TestSameRemovedServerAppliesNothingMore(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		b := g.members[1]
		g.must(a.RemoveServer(b.ID, 0, 0))
		time.Sleep(10 * time.Millisecond)
		g.write(a, "x")
		settle()
		require.Empty(g, b.state.all())
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.allHave("x")
	})
}

func TestSameLeaderThatRemovesItselfAnswersEveryCall(t *testing.T) {
	compare(t, func(g *testGroup) {
		var takes atomic.Int64
		takes.Store(int64(5 * time.Millisecond))
		g.prepare = func(m *testMember) {
			m.config.ShutdownOnRemove = false
			m.logs = func(s stores) stores { return slowDisk{s, &takes} }
		}
		a := g.found(3)
		calls := []Future{a.RemoveServer(a.ID, 0, 0)}
		for range 100 {
			f := a.Apply(nil, 0)
			calls = append(calls, f)
			time.Sleep(time.Millisecond)
		}
		answered := async(func() error {
			for _, f := range calls {
				_ = f.Error() // any outcome will do
			}
			return nil
		})
		settle()
		select {
		case <-answered.done:
		default:
			g.Error("a call still waits")
		}
	})
}

func TestSameFounderWhoseAddressCannotBeDialed(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.add()
		g.must(a.BootstrapCluster(Configuration{Servers: []Server{{ID: a.ID, Address: "host"}}}))
		g.write(g.leader(), "x")
		g.must(a.Snapshot())
		b := g.add()
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.write(a, "y")
		g.allHave("x", "y")
		g.see(a.GetConfiguration().Configuration())
	})
}

// counting wraps any transport, as those for metrics, tracing and tests do.
type counting struct {
	Transport
	calls *atomic.Int64
}

func (c counting) AppendEntries(
	id ServerID, to ServerAddress, call *AppendEntriesRequest, response *AppendEntriesResponse,
) error {
	c.calls.Add(1)
	return c.Transport.AppendEntries(id, to, call, response)
}

func (c counting) Close() error { return c.Transport.(WithClose).Close() }

func (l library) listen() Transport {
	if l == theirs {
		return must(hraft.NewTCPTransport("127.0.0.1:0", nil, 3, patience, io.Discard))
	}
	return must(NewTCPTransport("127.0.0.1:0", nil, 3, patience, io.Discard))
}

// The founder has a wrong address, too, and one member has no wrapper.
func TestSameTCPTransportInsideAWrapper(t *testing.T) {
	for _, l := range []library{theirs, ours} {
		t.Run(string(l), func(t *testing.T) {
			t.Parallel()
			var calls atomic.Int64
			var leader api
			for _, id := range []ServerID{"a", "b", "c"} {
				c, state, trans := DefaultConfig(), &list{}, l.listen()
				c.LocalID, c.LogOutput, c.TrailingLogs = id, io.Discard, 0
				if id != "c" {
					trans = counting{trans, &calls}
				}
				r := must(l.start(c, state, NewInmemStore(), NewInmemSnapshotStore(), trans))
				defer func() { require.NoError(t, r.Shutdown().Error()) }()
				if leader == nil {
					leader = r
					first := Configuration{Servers: []Server{{ID: id, Address: "127.0.0.1"}}}
					require.NoError(t, r.BootstrapCluster(first).Error())
					<-r.LeaderCh()
					require.NoError(t, r.Apply([]byte("x"), 0).Error())
					require.NoError(t, r.Snapshot().Error())
					continue
				}
				require.NoError(t, leader.AddNonvoter(id, trans.LocalAddr(), 0, 0).Error())
				require.Eventually(t, func() bool { return slices.Equal(state.all(), []string{"x"}) },
					patience, time.Millisecond)
			}
			require.NotZero(t, calls.Load())
		})
	}
}

type deaf struct{ Transport }

func (deaf) SetHeartbeatHandler(func(RPC)) {}

func TestWrapperThatHidesTheTransportIsRefused(t *testing.T) {
	c, trans := DefaultConfig(), ours.listen()
	defer trans.(WithClose).Close()
	c.LocalID = "a"
	_, err := ours.start(c, &list{}, NewInmemStore(), NewInmemSnapshotStore(), deaf{trans})
	require.ErrorIs(t, err, errHiddenNetwork)
}

func TestSameLastContactOfALeaderThatStepsDown(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(2)
		for g.isolate(a); a.State() == Leader; {
			time.Sleep(time.Millisecond)
		}
		require.Less(g, time.Since(a.LastContact()), 10*time.Millisecond)
		time.Sleep(time.Minute)
		require.InDelta(g, 60, time.Since(a.LastContact()).Seconds(), 0.1)
		require.NotEqual(g, "never", a.Stats()["last_contact"])
	})
}

func TestSameRestoreCommittedLogs(t *testing.T) {
	if !restoreCommittedLogs(new(Config)).IsValid() {
		t.Skip("hashicorp/raft has this setting since 1.8; the module check runs the test with that")
	}
	for _, wrap := range []func(*list) FSM{
		func(l *list) FSM { return l }, func(l *list) FSM { return batchList{l} },
	} {
		compare(t, func(g *testGroup) {
			g.wrap = wrap
			g.prepare = func(m *testMember) {
				s := NewInmemCommitTrackingStore()
				m.store, m.logs = &s.InmemStore, func(stores) stores { return s }
				restoreCommittedLogs(m.config).SetBool(true)
			}
			a := g.found(3)
			g.write(a, "x")
			g.must(a.Snapshot())
			g.write(a, "y", "z")
			settle()
			all, last := a.state.all(), a.LastIndex()
			g.stop()
			// No later write says that z is committed. Its own may, if both followers were faster.
			commit, err := a.logs(nil).(CommitTrackingLogStore).GetCommitIndex()
			require.NoError(g, err)
			require.Contains(g, []uint64{last - 1, last}, commit)
			g.restart(a)
			if g.library == theirs {
				synctest.Wait() // it has only handed them to another goroutine
			}
			require.Equal(g, all[:len(all)-int(last-commit)], a.state.all())
			g.moveTo(g.library)
			g.allHave(all...)

			_, err = g.library.start(a.config, &list{}, NewInmemStore(), a.snaps, a.trans)
			require.True(g, err == ErrIncompatibleLogStore || (g.library == theirs && err != nil), err)
		})
	}
}

func TestElectionTimeoutAdaptsToSchedulingPauses(t *testing.T) {
	var seen pauses
	const timeout = 80 * time.Millisecond
	now := time.Now()
	for _, step := range []struct {
		after, late time.Duration
		want        int
	}{
		{0, time.Millisecond, 1}, {0, time.Hour, 3}, {stretchTime / 2, timeout / pauseMargin, 3},
		{stretchTime / 2, 0, 2}, {stretchTime / 2, -time.Millisecond, 1},
	} {
		now = now.Add(step.after)
		require.Equal(t, step.want, seen.note(now, step.late, timeout), "%+v", step)
	}
}

func TestLeaderOfAStarvedProcessOutlastsASilence(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		for _, m := range g.members {
			m.api.(*Raft).notePause(time.Second)
			require.NoError(g, m.ReloadConfig(m.ReloadableConfig()))
		}
		term := a.Stats()["term"]
		g.isolate(a)
		time.Sleep(5 * a.config.HeartbeatTimeout / 2)
		g.connect(a)
		require.Same(g, a, g.leader())
		require.Equal(g, term, a.Stats()["term"])
		time.Sleep(stretchTime)
		require.Equal(g, a.config.HeartbeatTimeout, a.node().Tuning().ElectionTimeout)
	})
}

func TestPausesDoNotOverrideTunedTimeouts(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(1)
		want := a.node().Tuning()
		want.Snapshot.BytesPerSecond = 1 << 20
		require.NoError(g, a.node().Tune(want))
		a.api.(*Raft).notePause(time.Second)
		require.Equal(g, want.Snapshot, a.node().Tuning().Snapshot)
		require.Equal(g, maxStretch*want.ElectionTimeout, a.node().Tuning().ElectionTimeout)
		want.ElectionTimeout = 10 * time.Second
		require.NoError(g, a.node().Tune(want))
		time.Sleep(2 * stretchTime)
		require.Equal(g, want, a.node().Tuning())
	})
}

func TestSealedWALIsReportedWithTheRemedy(t *testing.T) {
	require.ErrorContains(t, explainSealed(errors.New("segment is sealed")), "remove this member")
}
