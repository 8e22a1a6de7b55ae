package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const witnessLimit = 2 << 20

// trio is a group of the full voters n1 and n2, and the witness w1. Every id that begins with w
// starts as a witness. n1 leads when it can.
type trio struct {
	*cluster
	log logBuffer
}

func peerNamed(id raft.PeerID) raft.Peer {
	p := raft.Peer{ID: id, Addr: string(id) + ":1"}
	if id[0] == 'w' {
		p.Priority = raft.Witness
	}
	return p
}

func withWitness(t *testing.T, change func(*node.Options), test func(*testing.T, *trio)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := &trio{}
		g.cluster = newCluster(t, 0, func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&g.log, nil))
			o.Snapshot.Keep, o.Snapshot.TrailingEntries = 1, 4
			o.Witness = o.ID[0] == 'w'
			if o.Witness {
				o.Snapshot.CatchUpBytes = witnessLimit
			}
			if change != nil {
				change(o)
			}
		})
		g.peers = []raft.Peer{{ID: "n1", Addr: "n1:1", Priority: 1}, peerNamed("n2"), peerNamed("w1")}
		g.setLinks(lan)
		for _, p := range g.peers {
			g.startEmpty(p.ID)
		}
		g.write("n1", "first")
		g.awaitSpare()
		test(t, g)
	})
}

func (g *trio) startEmpty(id raft.PeerID) *node.Node {
	g.dirs[id] = g.t.TempDir()
	return g.start(id)
}

func (g *trio) soon() context.Context { return within(g.t, 20*time.Second) }

func (g *trio) write(id raft.PeerID, commands ...string) {
	g.t.Helper()
	for _, command := range commands {
		_, err := g.nodes[id].Apply(g.soon(), []byte(command))
		require.NoError(g.t, err)
	}
}

// state returns what the group has applied, as a full member sees it.
func (g *trio) state(id raft.PeerID) []string {
	g.t.Helper()
	_, err := g.nodes[id].Read(g.soon())
	require.NoError(g.t, err)
	return g.machine[id].all()
}

func (g *trio) awaitSpare() {
	g.t.Helper()
	g.eventually(func() bool {
		h := g.nodes["n1"].Health()
		return h.OK() && h.Spare == 1 && len(h.Warnings) == 0
	})
}

// crash stops a member without letting it hand over.
func (g *trio) crash(id raft.PeerID) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = g.nodes[id].Stop(ended)
	g.stop(id)
}

// fill writes while n2 is down, until the witness has reached its limit.
func (g *trio) fill() (warnings []node.Finding) {
	g.t.Helper()
	g.stop("n2")
	for range 2 * witnessLimit >> 18 {
		_, err := g.nodes["n1"].Apply(g.soon(), make([]byte, 1<<18))
		if errors.Is(err, raft.ErrDiskFull) {
			require.Equal(g.t, raft.NotAppended, raft.OutcomeOf(err))
			return warnings
		}
		require.NoError(g.t, err)
		time.Sleep(electionTimeout)
		warnings = append(warnings, g.nodes["n1"].Health().Warnings...)
	}
	require.FailNow(g.t, "the witness has no limit")
	return nil
}

func kinds(findings []node.Finding) (all []string) {
	for _, f := range findings {
		all = append(all, string(f.Member)+" "+f.Kind)
	}
	return all
}

func TestWitnessRefusesWhatNeedsAState(t *testing.T) {
	slow.Test(t)
	withWitness(t, digestsIn(0), func(t *testing.T, g *trio) {
		w, ctx := g.nodes["w1"], g.soon()
		session, err := g.nodes["n2"].NewSession(ctx)
		require.NoError(t, err)
		errs := map[string]error{}
		_, errs["Apply"] = w.Apply(ctx, nil)
		_, errs["Once"] = w.Apply(ctx, nil, node.Once(session.ID(), 1))
		_, errs["NewSession"] = w.NewSession(ctx)
		errs["EndSession"] = w.EndSession(ctx, session.ID())
		done := make(chan error, 1)
		w.Submit(nil, func(_ node.Result, err error) { done <- err })
		errs["Submit"] = <-done
		w.SubmitWait(ctx, nil, func(_ node.Result, err error) { done <- err })
		errs["SubmitWait"] = <-done
		_, errs["Read"] = w.Read(ctx)
		_, errs["stale Read"] = w.Read(ctx, node.Mode(node.Stale))
		_, errs["Query"] = node.Query(ctx, w, func() (int, error) { return 0, nil })
		errs["WaitApplied"] = w.WaitApplied(ctx, 1)
		for _, errs["ReadLog"] = range w.ReadLog(ctx, 1) {
		}
		for _, errs["FollowLog"] = range w.FollowLog(ctx, 1) {
		}
		_, errs["Verify"] = w.Verify(ctx)
		_, errs["Backup"] = w.Backup(ctx, io.Discard)
		_, errs["BackupDiverged"] = w.BackupDiverged(ctx, io.Discard)
		errs["Restore"] = w.Restore(ctx, strings.NewReader(""))
		errs["WhileLeading"] = w.WhileLeading(ctx, func(context.Context, raft.Term) error { return nil })
		require.Len(t, errs, 17)
		for call, err := range errs {
			require.ErrorIs(t, err, raft.ErrNotLeader, call)
			require.ErrorContains(t, err, "is a witness", call)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), call)
		}
		require.Nil(t, w.StateMachine())
		require.ErrorIs(t, w.DeleteGroup(ctx), errors.ErrUnsupported)
		_, err = w.TransferLeadership(ctx, "w1")
		require.ErrorIs(t, err, raft.ErrNotElectable)

		// What needs no state works.
		leader, err := w.WaitLeader(ctx)
		require.NoError(t, err)
		require.EqualValues(t, "n1", leader.ID)
		_, err = w.ChangePeers(ctx, node.SetPriority("n1", 0))
		require.NoError(t, err)
		to, err := w.TransferLeadership(ctx, "")
		require.NoError(t, err)
		require.EqualValues(t, "n2", to)
		require.Contains(t, w.Status().String(), " witness")

		v, err := g.nodes["n1"].Verify(ctx)
		require.NoError(t, err)
		require.ElementsMatch(t, []raft.PeerID{"n1", "n2"}, v.Agreed)
	})
}

func TestFullWitnessSavesTheWritesOfALostLeader(t *testing.T) {
	slow.Test(t)
	for name, change := range map[string]func(*testing.T, *node.Options){
		"segments":    func(*testing.T, *node.Options) {},
		"leases":      func(_ *testing.T, o *node.Options) { o.LeaseReads = true },
		"first index": func(_ *testing.T, o *node.Options) { o.FirstIndex = 1000 },
		"bbolt": func(t *testing.T, o *node.Options) {
			s, err := boltlog.Open(filepath.Join(t.TempDir(), "log.db"),
				boltlog.Options{Cluster: o.Cluster, Peer: o.ID})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, s.Close()) })
			o.Store = s
		},
	} {
		t.Run(name, func(t *testing.T) {
			first := map[string]node.Options{} // by directory: a restart gets the same store
			withWitness(t, func(o *node.Options) {
				o.Store = first[o.Dir].Store
				if o.Store == nil {
					change(t, o)
					first[o.Dir] = *o
				}
			}, testLossOfTheLeader)
		})
	}
}

func testLossOfTheLeader(t *testing.T, g *trio) {
	warnings := g.fill()
	require.Equal(t, "w1 witness-high", kinds(warnings)[0])
	require.Contains(t, warnings[0].Text, "for n2")
	h, s := g.nodes["n1"].Health(), g.nodes["n1"].Status()
	require.False(t, h.CanCommit)
	require.Contains(t, kinds(h.Problems), "w1 witness-full")
	require.Equal(t, []string{"w1 witness-full"}, kinds(g.nodes["w1"].Health().Problems)[:1])
	require.EqualValues(t, witnessLimit, s.WitnessLimit)
	require.GreaterOrEqual(t, s.WitnessBytes, s.WitnessLimit)

	want := g.state("n1")
	for _, id := range []raft.PeerID{"n1", "w1"} {
		_, err := g.nodes[id].Snapshot(g.soon())
		require.NoError(t, err)
	}
	g.crash("n1")
	g.crash("w1")
	w := g.start("w1")
	require.GreaterOrEqual(t, w.Status().WitnessBytes, int64(witnessLimit/2), "after a restart")
	g.eventually(func() bool { return g.log.count("because this member is a witness") > 0 })
	var events []node.Event
	var reader sync.WaitGroup
	ctx, cancel := context.WithCancel(g.soon())
	reader.Go(func() { events = slices.Collect(w.Events(ctx)) })

	g.start("n2")
	require.Equal(t, want, g.state("n2"))
	g.eventually(func() bool { return g.nodes["n2"].Status().Role == node.Leader })
	cancel()
	reader.Wait()
	require.True(t, slices.ContainsFunc(events, func(e node.Event) bool {
		return e.Status.Leader.ID == "w1"
	}), "%v", events)
	for _, e := range events {
		require.NotEqual(t, node.Leader, e.Status.Role, e)
	}

	g.startEmpty("n1")
	g.awaitSpare()
	g.write("n1", "last")
	require.Equal(t, append(want, "last"), g.state("n2"))
}

func TestRepairsOfAWitnessAtItsLogLimit(t *testing.T) {
	slow.Test(t)
	change := func(g *trio, changes ...node.Change) {
		_, err := g.nodes["n1"].ChangePeers(g.soon(), changes...)
		require.NoError(g.t, err)
	}
	for name, repair := range map[string]func(*trio){
		"start the voter": func(g *trio) { g.start("n2") },
		"start it empty":  func(g *trio) { g.startEmpty("n2") },
		"remove both":     func(g *trio) { change(g, node.Remove("n2", "w1")) },
		"replace it": func(g *trio) {
			g.startEmpty("n3")
			change(g, node.Add(peerNamed("n3")), node.Remove("n2"))
		},
		"raise the limit": func(g *trio) {
			tuning := g.nodes["w1"].Tuning()
			tuning.Snapshot.CatchUpBytes *= 2
			require.NoError(g.t, g.nodes["w1"].Tune(tuning))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWitness(t, nil, func(t *testing.T, g *trio) {
				g.fill()
				repair(g)
				g.eventually(func() bool { return g.nodes["n1"].Health().CanCommit })
				g.write("n1", "again")
			})
		})
	}
}

func TestWitnessIgnoresRestoresAndVersions(t *testing.T) {
	slow.Test(t)
	withWitness(t, version(3), func(t *testing.T, g *trio) {
		var backup bytes.Buffer
		_, err := g.nodes["n2"].Backup(g.soon(), &backup)
		require.NoError(t, err)
		_, err = g.nodes["n2"].Apply(g.soon(), []byte("undone"), node.NeedsVersion(3))
		require.NoError(t, err)

		g.stop("n2") // it gets the backup from the witness
		require.NoError(t, g.nodes["n1"].Restore(g.soon(), bytes.NewReader(backup.Bytes())))
		g.crash("n1")
		g.crash("w1")
		g.start("w1")
		g.start("n2")
		require.Equal(t, []string{"first"}, g.state("n2"))

		o := g.options("n1")
		o.Dir = t.TempDir()
		_, err = node.Import(o, bytes.NewReader(backup.Bytes()))
		require.ErrorIs(t, err, raft.ErrBadConfiguration)
		o.Peers = o.Peers[:2]
		_, err = node.Import(o, &backup)
		require.NoError(t, err)
	})
}

func TestWitnessIsReplacedAndRefilledWithoutTheState(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		g.write("n1", strings.Fields("a b c d e f g h")...)
		_, err := g.nodes["n1"].Snapshot(g.soon())
		require.NoError(t, err)
		g.stop("w1")
		w := g.startEmpty("w2")
		_, err = g.nodes["n2"].ChangePeers(g.soon(), node.Add(peerNamed("w2")), node.Remove("w1"))
		require.NoError(t, err)
		g.awaitSpare()
		require.True(t, w.Status().Snapshot.Mark)

		g.stop("w2")
		g.dirs["w2"] = t.TempDir()
		o := g.options("w2")
		o.Witness = false
		g.nodes["w2"], err = node.Start(o)
		require.NoError(t, err)
		g.eventually(func() bool {
			return slices.Contains(kinds(g.nodes["n1"].Health().Problems), "w2 wrong-kind")
		})
		g.stop("w2")
		g.startEmpty("w2")
		g.awaitSpare()
	})
}

func TestWitnessTakesNoPartInARecovery(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		n2, w1 := peerNamed("n2"), raft.Peer{ID: "w1", Addr: "w1:1"}
		refused := func(err error) {
			t.Helper()
			require.ErrorIs(t, err, raft.ErrBadConfiguration)
			require.ErrorContains(t, err, "w1 is a witness")
		}
		refused(g.nodes["w1"].ResetPeers(g.soon(), []raft.Peer{w1}, node.DryRun()))
		refused(g.nodes["n2"].ResetPeers(g.soon(), []raft.Peer{n2, w1}, node.DryRun()))
		_, err := g.nodes["w1"].Snapshot(g.soon())
		require.NoError(t, err)
		g.stop("w1")
		_, err = node.Recover(g.dirs["w1"], []raft.Peer{w1}, node.DryRun())
		refused(err)
		_, err = node.Export(g.options("w1"), io.Discard)
		require.ErrorContains(t, err, "w1 is a witness")
		asFull := g.options("w1")
		asFull.Witness, asFull.Peers = false, nil
		_, err = node.Start(asFull)
		require.ErrorContains(t, err, "is the witness of its group")

		g.crash("n1")
		require.NoError(t, g.nodes["n2"].ResetPeers(g.soon(), []raft.Peer{n2}))
		require.Equal(t, []string{"first"}, g.state("n2"))
	})
}

// The survivor has the state on a new disk, but no vote yet, so it can't elect the witness. The witness names its last
// entry only when its election timer fires, and the refusal must not depend on when that is.
func TestResetPeersRefusesToDiscardTheLogOfTheWitness(t *testing.T) {
	slow.Test(t)
	for name, meanwhile := range map[string]func(*trio){
		"at once": func(*trio) {},
		"later":   func(*trio) { time.Sleep(30 * electionTimeout) },
		"the witness has just started": func(g *trio) {
			g.crash("w1")
			time.Sleep(30 * electionTimeout)
			g.start("w1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWitness(t, nil, func(t *testing.T, g *trio) {
				g.stop("n2")
				// A leader gives a voter its vote back only after an election timeout.
				require.NoError(t, g.nodes["n1"].Tune(node.Tuning{
					ElectionTimeout: time.Hour, HeartbeatInterval: 30 * time.Millisecond,
					Snapshot: g.options("n1").Snapshot,
				}))
				g.startEmpty("n2")
				g.state("n2")
				g.stop("n2")
				g.write("n1", "second")
				g.crash("n1")
				time.Sleep(2 * lan.DelayMax) // or the entry would still be on its way to n2
				survivor, voters := g.start("n2"), []raft.Peer{peerNamed("n2")}
				meanwhile(g)

				err := survivor.ResetPeers(g.soon(), voters)

				refused(t, err, raft.ErrBadConfiguration, raft.NotAppended)
				require.ErrorContains(t, err, "raftctl dir recover")
				require.NoError(t, survivor.ResetPeers(g.soon(), voters, node.Force()))
				require.Equal(t, []string{"first"}, g.state("n2"))
			})
		})
	}
}

func TestResetPeersWaitsOnlyOnceForASilentWitness(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		g.crash("w1")
		g.crash("n1")
		survivor, voters := g.nodes["n2"], []raft.Peer{peerNamed("n2")}

		err := survivor.ResetPeers(within(t, 6*electionTimeout), voters)
		refused(t, err, context.DeadlineExceeded, raft.NotAppended)
		require.ErrorContains(t, err, "waiting for the witness")

		time.Sleep(6 * electionTimeout)
		require.NoError(t, survivor.ResetPeers(within(t, 3*electionTimeout), voters))
		require.Equal(t, []string{"first"}, g.state("n2"))
	})
}

func TestAdviceAfterTheLossOfADisk(t *testing.T) {
	slow.Test(t)
	forgotten := false
	withWitness(t, func(o *node.Options) { o.Witness = o.Witness && !forgotten },
		func(t *testing.T, g *trio) {
			logs := func(text string) {
				t.Helper()
				g.eventually(func() bool { return g.log.count(text) > 0 })
			}
			g.stop("w1")
			forgotten, g.peers = true, nil
			g.startEmpty("w1")
			time.Sleep(3 * electionTimeout)
			logs("start it empty, as a witness")
			require.Zero(t, g.log.count("nothing needs to be done"))

			g.stop("w1")
			forgotten = false
			g.startEmpty("w1")
			time.Sleep(3 * electionTimeout) // the leader notices
			g.awaitSpare()
			g.crash("n2")
			g.crash("n1")
			g.startEmpty("n1")
			g.startEmpty("n2")
			logs("restore a backup as a new group")
			logs("first try raftctl dir recover with --backup")
			require.Zero(t, g.log.count("ResetPeers"))
		})
}

func TestWhereWitnessesAreRefused(t *testing.T) {
	foreign := foreignOptions(t)
	foreign.Witness = true
	require.ErrorContains(t, foreign.Validate(), "otherraft know no witnesses")

	network := transport.NewNetwork(1).Transport("n1:1")
	defer network.Close()
	h, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: network})
	require.NoError(t, err)
	defer func() { require.NoError(t, h.Stop(t.Context())) }()
	first := []raft.Peer{peerNamed("n1"), peerNamed("n2"), peerNamed("w1")}
	for _, o := range []node.Options{
		{Witness: true}, {Peers: first}, {Peers: first[:2], Learners: first[2:]},
	} {
		o.Group, o.StateMachine = "g", &journal{}
		_, err := h.Start(o)
		require.ErrorIs(t, err, raft.ErrBadConfiguration)
		require.ErrorContains(t, err, "can't have a witness")
	}
}
