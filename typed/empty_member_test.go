package typed_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

type tariff struct{ Cents typed.Map[string, int] }

func (s *tariff) Set(_ raft.Entry, item string) (int, error) {
	s.Cents.Set(item, 100)
	return s.Cents.Len(), nil
}

// The second release of the tariff has dropped the command "old".
var (
	firstTariff, secondTariff = typed.New[tariff](), typed.New[tariff]()

	setOld = typed.Command(firstTariff, "old", (*tariff).Set)
	_      = typed.Command(firstTariff, "new", (*tariff).Set)
	setNew = typed.Command(secondTariff, "new", (*tariff).Set)
)

// stateless is a plain state machine.
type stateless struct{}

func (stateless) Apply(raft.Entry) any                           { return nil }
func (stateless) Snapshot() (fsm.Saver, error)                   { return stateless{}, nil }
func (stateless) Restore(fsm.SnapshotReader) error               { return nil }
func (stateless) Save(context.Context, fsm.SnapshotWriter) error { return nil }
func (stateless) Release()                                       {}

// smallGroup is a group with the default limits, so that its logs keep entry 1.
type smallGroup struct {
	t       *testing.T
	network *transport.Network
	peers   []raft.Peer
	members map[raft.PeerID]*smallMember
	// The next three fields apply to the members that start from now on.
	program func() fsm.StateMachine
	onDisk  bool
	policy  node.SnapshotPolicy
	// failsToSave makes all snapshots with a state fail, and hangsInSave makes them wait until it is cleared.
	failsToSave, hangsInSave atomic.Bool
}

type smallMember struct {
	*node.Node
	dir   string
	store *kvtest.Disk
	stop  func()
}

type failingSnapshots struct {
	snapshot.Store
	group *smallGroup
}

func (s failingSnapshots) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	for !meta.Mark && s.group.hangsInSave.Load() {
		time.Sleep(time.Second)
	}
	if !meta.Mark && s.group.failsToSave.Load() {
		return nil, errors.New("the test lets this snapshot fail")
	}
	return s.Store.Create(meta)
}

func (s failingSnapshots) Problems() []error { return s.Store.(*snapshot.Files).Problems() }

func smallPeer(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":1"} }

func newSmallGroup(t *testing.T) *smallGroup {
	return &smallGroup{t: t, network: transport.NewNetwork(1), program: firstTariff.NewMachine,
		peers: []raft.Peer{smallPeer("n1"), smallPeer("n2"), smallPeer("n3")}, members: map[raft.PeerID]*smallMember{}}
}

// runSmallGroup runs a test on a group that n1 leads, in which all members have a snapshot after a call of the old command.
func runSmallGroup(t *testing.T, name string, adjust func(*smallGroup), test func(*testing.T, *smallGroup)) {
	bubble.Run(t, name, func(t *testing.T) {
		g := newSmallGroup(t)
		adjust(g)
		for _, p := range g.peers {
			g.startEmpty(p.ID, node.BootstrapIfEmpty)
		}
		g.lead("n1")
		must(g.members["n1"].Apply(t.Context(), setOld.Encode("tea")))
		time.Sleep(time.Second)
		for _, m := range g.members {
			must(m.Snapshot(t.Context()))
		}
		test(t, g)
	})
}

func (g *smallGroup) startEmpty(id raft.PeerID, mode node.BootstrapMode) *smallMember {
	if m := g.members[id]; m != nil {
		m.stop()
	}
	g.members[id] = &smallMember{dir: g.t.TempDir(), store: &kvtest.Disk{}, stop: func() {}}
	return g.restart(id, mode)
}

func (g *smallGroup) restart(id raft.PeerID, mode node.BootstrapMode) *smallMember {
	require.NoError(g.t, g.tryRestart(id, mode))
	return g.members[id]
}

func (g *smallGroup) tryRestart(id raft.PeerID, mode node.BootstrapMode) error {
	m := g.members[id]
	m.stop()
	link := g.network.Transport(smallPeer(id).Addr)
	files := must(snapshot.Open(vfs.OS(), filepath.Join(m.dir, "own"), snapshot.Options{Group: "default", Peer: id}))
	o := node.Options{
		ID: id, Dir: filepath.Join(m.dir, "data"), Bootstrap: mode, Transport: link, StateMachine: g.program(),
		Snapshot: g.policy, Snapshots: failingSnapshots{files, g}, Logger: logtest.Logger(g.t),
	}
	if at := slices.IndexFunc(g.peers, func(p raft.Peer) bool { return p.ID == id }); at >= 0 {
		o.Peers, o.Witness = g.peers, g.peers[at].Priority == raft.Witness
	}
	if g.onDisk && !o.Witness {
		o.State = m.store
	}
	n, err := node.Start(o)
	if err != nil {
		m.stop = func() {}
		return errors.Join(err, link.Close(), files.Close())
	}
	stop := func() {
		// A member that has failed on purpose reports its error here too.
		_ = errors.Join(n.Stop(context.Background()), link.Close(), files.Close())
	}
	m.Node, m.stop = n, stop
	g.t.Cleanup(stop)
	return nil
}

func (g *smallGroup) lead(id raft.PeerID) {
	time.Sleep(5 * time.Second)
	must(g.members[id].TransferLeadership(g.t.Context(), id))
}

// dropOldCommand rolls the second release out.
func (g *smallGroup) dropOldCommand() {
	g.program = secondTariff.NewMachine
	for _, p := range g.peers {
		g.restart(p.ID, node.BootstrapNever)
		time.Sleep(3 * time.Second)
	}
	g.lead("n1")
}

// delay slows the links of a member down, so that a test can interrupt its install.
func (g *smallGroup) delay(id raft.PeerID) {
	const d = 100 * time.Millisecond
	for _, p := range g.peers {
		g.connect(id, p.ID, transport.Link{DelayMin: d, DelayMax: d})
	}
}

func (g *smallGroup) connect(a, b raft.PeerID, link transport.Link) {
	g.network.SetLink(smallPeer(a).Addr, smallPeer(b).Addr, link)
	g.network.SetLink(smallPeer(b).Addr, smallPeer(a).Addr, link)
}

func (g *smallGroup) awaitInstall(m *smallMember) {
	require.Eventually(g.t, func() bool { return m.Status().Installing.Last.Index > 0 }, time.Minute, 10*time.Millisecond)
}

func (g *smallGroup) damageSnapshots(id raft.PeerID) {
	require.NoError(g.t, filepath.WalkDir(filepath.Join(g.members[id].dir, "own"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "manifest" {
			return err
		}
		data := must(os.ReadFile(path))
		for i := range data {
			data[i] ^= 1
		}
		return os.WriteFile(path, data, 0o600)
	}))
}

// firstEntryOf waits until a member has the group's state, and returns where its log begins.
func (g *smallGroup) firstEntryOf(id raft.PeerID) raft.Index {
	g.t.Helper()
	time.Sleep(20 * time.Second)
	m := g.members[id]
	require.NoError(g.t, m.Err())
	require.Contains(g.t, must(m.Verify(g.t.Context())).Agreed, id)
	return m.Status().First
}

func (g *smallGroup) add(id raft.PeerID, how func(...raft.Peer) node.Change) {
	g.startEmpty(id, node.BootstrapNever)
	_, err := g.members["n1"].ChangePeers(g.t.Context(), how(smallPeer(id)))
	require.NoError(g.t, err)
}

func inMemory(*smallGroup)      {}
func onDisk(g *smallGroup)      { g.onDisk = true }
func withWitness(g *smallGroup) { g.peers[1].Priority = raft.Witness }

func TestEmptyMemberBeginsWithTheSnapshot(t *testing.T) {
	slow.Test(t)
	// Each function returns the member that has started empty.
	for name, begin := range map[string]func(*smallGroup) raft.PeerID{
		"a lost disk": func(g *smallGroup) raft.PeerID {
			g.startEmpty("n3", node.BootstrapNever)
			return "n3"
		},
		"a lost disk with the initial peers": func(g *smallGroup) raft.PeerID {
			g.startEmpty("n3", node.BootstrapIfEmpty)
			return "n3"
		},
		"a voter that the snapshot does not list": func(g *smallGroup) raft.PeerID {
			g.add("n4", node.Add)
			return "n4"
		},
		"a learner": func(g *smallGroup) raft.PeerID {
			g.add("n4", node.AddLearner)
			return "n4"
		},
		"a leader that its snapshot does not list": func(g *smallGroup) raft.PeerID {
			g.add("n4", node.Add)
			g.lead("n4")
			g.add("n5", node.Add)
			return "n5"
		},
		"an election in the middle": func(g *smallGroup) raft.PeerID {
			g.delay("n3")
			g.awaitInstall(g.startEmpty("n3", node.BootstrapNever))
			g.restart("n1", node.BootstrapNever)
			return "n3"
		},
		"a restart in the middle": func(g *smallGroup) raft.PeerID {
			g.delay("n3")
			g.awaitInstall(g.startEmpty("n3", node.BootstrapNever))
			g.members["n3"].stop()
			time.Sleep(time.Minute)
			g.restart("n3", node.BootstrapIfEmpty)
			return "n3"
		},
		"a damaged snapshot": func(g *smallGroup) raft.PeerID {
			g.damageSnapshots("n1")
			g.startEmpty("n3", node.BootstrapNever)
			return "n3"
		},
	} {
		for storage, adjust := range map[string]func(*smallGroup){"in memory": inMemory, "on disk": onDisk} {
			runSmallGroup(t, name+" "+storage, adjust, func(t *testing.T, g *smallGroup) {
				g.dropOldCommand()
				require.EqualValues(t, 1, g.members["n1"].Status().First)

				require.Greater(t, g.firstEntryOf(begin(g)), raft.Index(1))
			})
		}
	}
}

func TestMembersOnDiskAreAddedInQuickSuccession(t *testing.T) {
	slow.Test(t)
	runSmallGroup(t, "with a snapshot without the state in between", onDisk, func(t *testing.T, g *smallGroup) {
		for _, id := range []raft.PeerID{"n4", "n5", "n6"} {
			begun := time.Now()
			g.add(id, node.Add)
			require.Less(t, time.Since(begun), 2*time.Second)

			must(g.members["n1"].Apply(t.Context(), setNew.Encode("milk")))
			must(g.members["n1"].Snapshot(t.Context()))
		}
	})
}

func TestWitnessDoesNotRelayOldEntriesToAnEmptyMember(t *testing.T) {
	slow.Test(t)
	runSmallGroup(t, "that the leader reaches late", withWitness, func(t *testing.T, g *smallGroup) {
		g.dropOldCommand()
		g.connect("n1", "n3", transport.Link{Cut: true})
		g.startEmpty("n3", node.BootstrapIfEmpty)
		must(g.members["n1"].Apply(t.Context(), setNew.Encode("milk")))
		time.Sleep(8 * time.Second)
		g.connect("n1", "n3", transport.Link{})

		require.Greater(t, g.firstEntryOf("n3"), raft.Index(1))
	})
	runSmallGroup(t, "unless no leader reaches it", withWitness, func(t *testing.T, g *smallGroup) {
		g.connect("n1", "n3", transport.Link{Cut: true})
		m := g.startEmpty("n3", node.BootstrapIfEmpty)
		must(g.members["n1"].Apply(t.Context(), setNew.Encode("milk")))
		time.Sleep(20 * time.Second)

		require.Equal(t, g.members["n1"].Status().Commit, m.Status().Applied)
	})
}

func TestMembersThatStillGetTheLog(t *testing.T) {
	slow.Test(t)
	emptied := func(t *testing.T, g *smallGroup) {
		g.startEmpty("n3", node.BootstrapNever)
		require.EqualValues(t, 1, g.firstEntryOf("n3"))
	}
	for name, policy := range map[string]node.SnapshotPolicy{
		"more trailing entries": {TrailingEntries: 10_001}, "more trailing bytes": {TrailingBytes: 65 << 20},
		"any trailing bytes": {TrailingBytes: -1},
	} {
		runSmallGroup(t, name, func(g *smallGroup) { g.policy = policy }, emptied)
	}
	runSmallGroup(t, "limits that are raised later", inMemory, func(t *testing.T, g *smallGroup) {
		require.NoError(t, g.members["n1"].Tune(node.Tuning{Snapshot: node.SnapshotPolicy{TrailingEntries: 10_001}}))
		emptied(t, g)
	})
	runSmallGroup(t, "a leader that fails to save its state on disk", onDisk, func(t *testing.T, g *smallGroup) {
		g.failsToSave.Store(true)
		for _, id := range []raft.PeerID{"n4", "n5"} {
			g.add(id, node.Add)
			require.EqualValues(t, 1, g.firstEntryOf(id))
			time.Sleep(2 * time.Minute)
		}
	})
	runSmallGroup(t, "a leader whose save hangs, but not at once", onDisk, func(t *testing.T, g *smallGroup) {
		g.hangsInSave.Store(true)
		defer g.hangsInSave.Store(false)
		m := g.startEmpty("n3", node.BootstrapNever)
		time.Sleep(170 * time.Second)
		require.Zero(t, m.Status().Applied)
		time.Sleep(20 * time.Second)
		require.EqualValues(t, 1, g.firstEntryOf("n3"))
	})
	runSmallGroup(t, "a leader that fails to replace a damaged snapshot", inMemory, func(t *testing.T, g *smallGroup) {
		g.failsToSave.Store(true)
		g.damageSnapshots("n1")
		emptied(t, g)
	})
	runSmallGroup(t, "a witness", withWitness, func(t *testing.T, g *smallGroup) {
		m := g.startEmpty("n2", node.BootstrapNever)
		time.Sleep(5 * time.Second)
		require.Equal(t, g.members["n1"].Status().Last, m.Status().Last)
		require.EqualValues(t, 1, m.Status().First)
	})
	runSmallGroup(t, "a member that lags", inMemory, func(t *testing.T, g *smallGroup) {
		g.members["n3"].stop()
		must(g.members["n1"].Apply(t.Context(), nil))
		must(g.members["n1"].Snapshot(t.Context()))
		g.restart("n3", node.BootstrapNever)
		require.EqualValues(t, 1, g.firstEntryOf("n3"))
	})
	plain := func(g *smallGroup) { g.program = func() fsm.StateMachine { return stateless{} } }
	runSmallGroup(t, "a plain state machine", plain, func(t *testing.T, g *smallGroup) {
		m := g.startEmpty("n3", node.BootstrapNever)
		time.Sleep(5 * time.Second)
		must(m.Read(t.Context()))
		require.EqualValues(t, 1, m.Status().First)
	})
}

func TestMemberThatHasGotADroppedCommandIsEmptiedAgain(t *testing.T) {
	slow.Test(t)
	runSmallGroup(t, "after the leader can save again", onDisk, func(t *testing.T, g *smallGroup) {
		g.dropOldCommand()
		g.failsToSave.Store(true)
		m := g.startEmpty("n3", node.BootstrapNever)
		time.Sleep(20 * time.Second)
		require.ErrorIs(t, m.Err(), raft.ErrFormat)
		require.ErrorContains(t, m.Err(), "empty directory")

		g.failsToSave.Store(false)
		time.Sleep(2 * time.Minute)
		g.startEmpty("n3", node.BootstrapNever)

		require.Greater(t, g.firstEntryOf("n3"), raft.Index(1))
	})
}

// interruptRestore stops n2 and n3 while n1 has applied only a part of a backup, and so can't take a snapshot.
func (g *smallGroup) interruptRestore() {
	ctx, n := g.t.Context(), g.members["n1"]
	for range 12 {
		var item strings.Builder
		for item.Len() < 600_000 {
			item.WriteString(rand.Text())
		}
		must(n.Apply(ctx, setNew.Encode(item.String())))
	}
	var backup bytes.Buffer
	must(n.Backup(ctx, &backup))
	must(n.Apply(ctx, setNew.Encode("milk")))
	g.members["n3"].stop()
	g.delay("n2")
	go func() { _ = n.Restore(ctx, &backup) }() // the restore fails, because the group loses its quorum
	require.Eventually(g.t, func() bool {
		_, err := n.Snapshot(ctx)
		return errors.Is(err, raft.ErrBusy)
	}, time.Minute, 10*time.Millisecond)
	g.members["n2"].stop()
}

// The recovered group can't commit until the empty voter has caught up.
func TestRecoveryWithAnEmptyVoter(t *testing.T) {
	slow.Test(t)
	for _, isRestoring := range []bool{false, true} {
		runSmallGroup(t, fmt.Sprint("in the middle of a restore: ", isRestoring), onDisk, func(t *testing.T, g *smallGroup) {
			if isRestoring {
				g.interruptRestore()
			}
			g.members["n2"].stop()
			empty := g.startEmpty("n4", node.BootstrapNever)
			g.members["n3"].stop()
			time.Sleep(5 * time.Second)

			require.NoError(t, g.members["n1"].ResetPeers(t.Context(), []raft.Peer{smallPeer("n1"), smallPeer("n4")}, node.Force()))

			require.Eventually(t, func() bool { return empty.Status().Applied > 1 }, 5*time.Minute, time.Second)
			require.Equal(t, isRestoring, g.firstEntryOf("n4") == 1)
		})
	}
}

func TestMemberThatBeganWithASnapshotInItsOwnStoreIsRecovered(t *testing.T) {
	slow.Test(t)
	runSmallGroup(t, "by ResetPeers, as the error of Recover says", inMemory, func(t *testing.T, g *smallGroup) {
		// A learner that has lost its disk gets no new configuration, so only its snapshot has one.
		g.add("n4", node.AddLearner)
		time.Sleep(20 * time.Second)
		must(g.members["n1"].Snapshot(t.Context()))
		survivor, voters := g.startEmpty("n4", node.BootstrapNever), []raft.Peer{smallPeer("n4")}
		time.Sleep(20 * time.Second)
		survivor.stop() // before the leader's successor stores a configuration
		for _, m := range g.members {
			m.stop()
		}

		_, err := node.Recover(filepath.Join(survivor.dir, "data"), voters)
		require.ErrorContains(t, err, "Node.ResetPeers")
		require.NoError(t, g.restart("n4", node.BootstrapNever).ResetPeers(t.Context(), voters))

		require.Equal(t, 2, must(setOld.Do(t.Context(), survivor.Node, "milk")))
	})
}

// The voter n3 stops between the first election and the first entry. It returns when another voter is down.
func TestVoterThatIsEmptySinceTheBootstrapCompletesAQuorum(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		adjust     func(*smallGroup)
		down, left raft.PeerID
		// fault, if not nil, runs before the leader restarts.
		fault  func(*smallGroup)
		within time.Duration
	}{
		"in memory":                 {inMemory, "n2", "n1", nil, 8 * time.Second},
		"on disk":                   {onDisk, "n2", "n1", nil, 8 * time.Second},
		"the leader's disk is full": {onDisk, "n2", "n1", func(g *smallGroup) { g.failsToSave.Store(true) }, 8 * time.Second},
		"the leader's save hangs":   {onDisk, "n2", "n1", func(g *smallGroup) { g.hangsInSave.Store(true) }, 4 * time.Minute},
		"the witness is down":       {withWitness, "n2", "n1", nil, 8 * time.Second},
		"the witness must lead":     {withWitness, "n1", "n2", nil, 8 * time.Second},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := newSmallGroup(t)
			c.adjust(g)
			g.peers[0].Priority, g.peers[2].Priority = 100, 1
			g.delay("n3")
			for _, p := range g.peers {
				g.startEmpty(p.ID, node.BootstrapIfEmpty)
			}
			n1, n3 := g.members["n1"], g.members["n3"]
			require.Eventually(t, func() bool { return n1.Status().Last > 1 }, time.Minute, time.Millisecond)
			require.EqualValues(t, 1, n3.Status().Last)
			n3.stop()
			g.lead("n1")
			must(setOld.Do(t.Context(), n1.Node, "tea"))
			must(n1.Snapshot(t.Context()))
			if c.fault != nil {
				c.fault(g)
			}
			defer g.hangsInSave.Store(false)

			g.members[c.down].stop()
			g.restart(c.left, node.BootstrapNever)
			g.restart("n3", node.BootstrapIfEmpty)

			ctx, cancel := context.WithTimeout(t.Context(), c.within)
			defer cancel()
			items, err := setOld.Do(ctx, n3.Node, "milk", typed.Key("k"))
			require.NoError(t, err)
			require.Equal(t, 2, items)
		})
	}
}
