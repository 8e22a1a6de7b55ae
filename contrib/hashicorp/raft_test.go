package raft

import (
	"bytes"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

func (m *testMember) node() *node.Node { return m.api.(*Raft).Node() }

func TestNodeForwardsReadsAndBacksUp(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		b, c, ctx := g.members[1], g.members[2], g.Context()
		result, err := b.node().Apply(ctx, []byte("x"))
		require.NoError(g, err)
		require.Equal(g, 1, result.Value)
		_, err = c.node().Read(ctx)
		require.NoError(g, err)
		require.Equal(g, []string{"x"}, c.state.all())

		var backup bytes.Buffer
		_, err = b.node().Backup(ctx, &backup)
		require.NoError(g, err)
		g.write(a, "y")
		require.Error(g, a.Restore(&SnapshotMeta{Size: 4}, strings.NewReader("junk"), 0))
		g.allHave("x", "y")
		require.NoError(g, c.node().Restore(ctx, &backup))
		g.allHave("x")
	})
}

// nativeList is a list for package node, which only restores.
type nativeList struct{ state *list }

func (nativeList) Apply(jraft.Entry) any                { return nil }
func (nativeList) Snapshot() (fsm.Saver, error)         { return fsm.Bytes(nil), nil }
func (n nativeList) Restore(r fsm.SnapshotReader) error { return n.state.Restore(io.NopCloser(r)) }

func TestBackupCanBeImportedIntoANativeGroup(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, state := g.found(1), &list{}
		g.write(a, "x")
		var backup bytes.Buffer
		_, err := a.node().Backup(g.Context(), &backup)
		require.NoError(g, err)
		_, carrier := NewInmemTransport("new:1")
		o := node.Options{
			ID: "new", Peers: []jraft.Peer{{ID: "new", Addr: "new:1"}}, Dir: g.TempDir(),
			StateMachine: nativeList{state}, Transport: newTunnel(carrier, 8<<20),
		}
		defer o.Transport.Close()
		_, err = node.Import(o, &backup)
		require.NoError(g, err)
		n := must(node.Start(o))
		defer n.Stop(g.Context())
		_, err = n.NewSession(g.Context())
		require.NoError(g, err)
		require.Equal(g, []string{"x"}, state.all())
	})
}

func TestAdminServesTheNode(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		w := httptest.NewRecorder()
		admin.Handler(g.found(3).node()).
			ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/status", nil))
		require.Equal(g, 200, w.Code, w.Body.String())
		require.Contains(g, w.Body.String(), "host:4002")
	})
}

func TestNodeRejectsWhatHashicorpCannotRead(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		g.found(3)
		for _, m := range g.members {
			_, err := m.node().NewSession(g.Context())
			require.ErrorIs(g, err, jraft.ErrNotAllowed)
			_, err = m.node().ChangePeers(g.Context(), node.Remove("host:4001", "host:4002"))
			require.ErrorIs(g, err, jraft.ErrBadConfiguration)
		}
	})
}

func TestSnapshotPreservesPriorities(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(1)
		_, err := a.node().ChangePeers(g.Context(), node.SetPriority(jraft.PeerID(a.ID), 7))
		require.NoError(g, err)
		g.write(a, "x")
		g.must(a.Snapshot())
		g.restart(a)
		require.Equal(g, 7, a.node().Status().Configuration.Voters[0].Priority)
	})
}

func TestEmptiedMemberCatchesUpAndVotes(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		g.write(a, "x")
		g.allHave("x")
		g.members[1].store = NewInmemStore()
		g.restart(g.members[1])
		g.allHave("x")
		g.must(a.Shutdown())
		g.write(g.leader(), "y")
	})
}

func TestMemberFollowsAfterAllOthersWereReplaced(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		b, away := g.members[1], g.members[2]
		g.must(away.Shutdown())
		for _, old := range []*testMember{b, a} {
			m := g.add()
			g.must(a.AddVoter(m.ID, m.Address, 0, 0))
			g.must(a.RemoveServer(old.ID, 0, 0))
			g.must(old.Shutdown())
		}
		g.members = g.members[2:]
		g.write(g.leader(), "x")
		g.restart(away)
		g.allHave("x")
	})
}

func TestMoveOneAtATimeThroughTheTunnel(t *testing.T) {
	run(t, theirs, func(g *testGroup) {
		g.found(3)
		var items []string
		for _, g.library = range []library{ours, theirs} {
			for _, m := range g.members {
				g.restart(m)
				g.write(g.leader(), string(m.ID))
				items = append(items, string(m.ID))
			}
			g.allHave(items...)
		}
	})
}

func TestSwitchBackToHashicorpDuringAJointChange(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		g.found(3)
		g.stop()
		for _, m := range g.members { // as if the entry that ends the last change was never written
			last, _ := m.store.LastIndex()
			require.NoError(g, m.store.DeleteRange(last, last))
			var l Log
			require.NoError(g, m.store.GetLog(last-1, &l))
			require.Equal(g, LogConfiguration, l.Type)
		}
		for _, l := range []library{theirs, ours} {
			leader := g.moveTo(l)
			g.write(leader, string(l))
			require.Equal(g, only(g.members...), leader.GetConfiguration().Configuration())
		}
		g.allHave(string(theirs), string(ours))
	})
}

func TestEarlyObserverLearnsOfTheFirstLeader(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(1)
		g.restart(a)
		<-a.LeaderCh()
		c := make(chan Observation, 1)
		o := NewObserver(c, false, nil)
		a.api.(*Raft).RegisterObserver(o)
		settle()
		require.Equal(g, Leader, (<-c).Data)
		require.Equal(g, []uint64{1, 1}, []uint64{o.GetNumObserved(), o.GetNumDropped()})
	})
}

func TestNewRaftRefusesWhatItCannotHonor(t *testing.T) {
	for want, spoil := range map[string]func(*Config, *Log){
		"ProtocolVersion is 2": func(c *Config, _ *Log) { c.ProtocolVersion = 2 },
		"PreVoteDisabled":      func(c *Config, _ *Log) { c.PreVoteDisabled = true },
		"peer id":              func(c *Config, _ *Log) { c.LocalID = "a b" },
		"LogAddPeerDeprecated": func(_ *Config, l *Log) { l.Type = LogAddPeerDeprecated },
		"configuration":        func(_ *Config, l *Log) { l.Type = LogConfiguration },
		"entry 1 is missing":   func(_ *Config, l *Log) { l.Index = 2 },
		"MaxCommandBytes":      func(_ *Config, l *Log) { l.Data = make([]byte, 1001) },
	} {
		c, l, s := DefaultConfig(), &Log{Index: 1, Term: 1}, NewInmemStore()
		c.LocalID = "a"
		spoil(c, l)
		require.NoError(t, s.StoreLog(l))
		watched := watchedStores{s, func(step string) { t.Error("written:", step) }}
		_, trans := NewInmemTransport("")
		_, err := NewRaftWithOptions(c, &list{}, watched, watched, NewInmemSnapshotStore(), trans,
			Options{MaxCommandBytes: 1000})
		require.ErrorContains(t, err, want)
	}
}

func TestSettingsWithoutEffectAreReported(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, log := g.found(1), &strings.Builder{}
		a.config.LogOutput, a.config.LogLevel = log, "warn"
		g.restart(a)
		reloaded := a.ReloadableConfig()
		require.NoError(g, a.ReloadConfig(reloaded))
		reloaded.ElectionTimeout *= 2
		require.NoError(g, a.ReloadConfig(reloaded))
		g.stop()
		require.Equal(g, 1, strings.Count(log.String(), "LeaderLeaseTimeout"), log)
		require.Equal(g, 1, strings.Count(log.String(), "ElectionTimeout"), log)
	})

	c := DefaultConfig()
	c.LeaderLeaseTimeout = c.HeartbeatTimeout
	require.Empty(t, unusedSettings(c, nil))
	c.BatchApplyCh, c.CommitTimeout, c.MaxAppendEntries = true, c.HeartbeatTimeout, 1
	network := NewNetworkTransportWithConfig(&NetworkTransportConfig{MaxPool: 3, MaxRPCsInFlight: 1})
	network.TimeoutScale++
	require.Equal(t, []string{
		"CommitTimeout", "MaxAppendEntries", "BatchApplyCh", "MaxPool", "MaxRPCsInFlight", "TimeoutScale",
	}, unusedSettings(c, network))
}

func TestRolledBackMemberCatchesUp(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		g.write(a, "x")
		g.allHave("x")
		b := g.members[1]
		g.must(b.Shutdown())
		last, _ := b.store.LastIndex()
		require.NoError(g, b.store.DeleteRange(last, last))
		g.restart(b)
		g.allHave("x")
	})
}

// When hashicorp/raft installs a snapshot, a deposed leader keeps entries that were never
// committed. Once a later snapshot covers them, they look like any others.
func TestLeftoversOfAnInstallAreNotReplicated(t *testing.T) {
	run(t, theirs, func(g *testGroup) {
		a := g.found(3)
		b, behind := g.members[1], g.members[2]
		g.must(behind.Shutdown())
		x := a.Apply([]byte("x"), 0)
		g.must(x)
		g.must(a.LeadershipTransferToServer(b.ID, b.Address))
		g.write(g.leader(), "y")
		settle()
		g.must(a.Snapshot())
		g.stop()
		var l Log
		require.NoError(g, a.store.GetLog(x.Index(), &l))
		l.Data = []byte("never committed")
		require.NoError(g, a.store.StoreLog(&l))

		g.members = []*testMember{a, behind}
		g.moveTo(ours)
		g.allHave("x", "y")
	})
}

func TestApplyDoesNotWaitForSlowCommands(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(1)
		a.state.gate = make(chan struct{})
		last, begun := a.Apply([]byte("wait"), 0), time.Now()
		for range 100 {
			last = a.Apply([]byte("x"), 0)
		}
		close(a.state.gate)
		require.Zero(g, time.Since(begun))
		g.must(last)
	})
}
