package typed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// actingApp is a leasesApp with a delivery and background work, which records what they do.
type actingApp struct {
	*leasesApp
	sent            recorder[Change]
	started, active atomic.Int32 // calls of the background work
}

func newActingApp() *actingApp {
	a := &actingApp{leasesApp: newLeases()}
	a.changes.Deliver("hook", a.sent.send)
	typed.Background(a.App, func(ctx context.Context, _ string, _ *node.Node) {
		a.started.Add(1)
		a.active.Add(1)
		defer a.active.Add(-1)
		<-ctx.Done()
	})
	return a
}

func backupOf(t *testing.T, n *node.Node) []byte {
	var b bytes.Buffer
	must(n.Backup(t.Context(), &b))
	return b.Bytes()
}

func held(backup []byte) io.Reader { return must(snapshot.HoldExport(bytes.NewReader(backup))) }

// pendingBackup returns the backup of a group in which the grant of "a" is undelivered, and its expiry is yet to come.
func pendingBackup(t *testing.T, g *rafttest.Group, a *actingApp) []byte {
	a.sent.down.Store(true)
	g.Apply(a.grant.Encode(Grant{"a", 5 * time.Second}))
	backup := backupOf(t, leaderOf(g))
	a.sent.down.Store(false)
	time.Sleep(10 * time.Second)
	return backup
}

// imported starts a group of one from a backup.
func imported(t *testing.T, of *node.Node, backup io.Reader, sm fsm.StateMachine) *node.Node {
	link := transport.NewNetwork(1).Transport("trial:1")
	o := node.Options{ID: "trial", Group: of.Status().Group, Dir: t.TempDir(), Peers: []raft.Peer{{ID: "trial", Addr: "trial:1"}},
		Transport: link, StateMachine: sm, Logger: slog.New(slog.DiscardHandler)}
	must(node.Import(o, must(snapshot.RenameExport(backup, "", o.Group))))
	n := must(node.Start(o))
	t.Cleanup(func() {
		require.NoError(t, n.Stop(context.Background()))
		require.NoError(t, link.Close())
	})
	must(n.Read(t.Context()))
	return n
}

func TestImportedGroupIsHeldUntilItsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, production, a := t.Context(), newActingApp(), newActingApp()
		g := rafttest.New(t, 1, production.NewMachine, quiet)
		backup := pendingBackup(t, g, production)

		trial := imported(t, leaderOf(g), held(backup), a.NewMachine())
		must(a.grant.Do(ctx, trial, Grant{"b", time.Hour}))
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"a", "b"}, must(a.keys.Do(ctx, trial, none{})), "the alarm waits")
		require.Empty(t, a.sent.events())
		require.Zero(t, a.started.Load())
		require.Contains(t, warning(trial, "held"), "raftctl release")

		copyOfCopy := imported(t, trial, bytes.NewReader(backupOf(t, trial)), a.NewMachine())
		require.NotEmpty(t, warning(copyOfCopy, "held"), "the backup of a held group is held")

		require.NoError(t, typed.Release(ctx, trial))
		time.Sleep(time.Second)
		require.Equal(t, []string{"a", "b", "-a"}, describe(a.sent.events()))
		require.NotEqual(t, production.sent.events()[0].History, a.sent.events()[0].History)
		require.Empty(t, warning(trial, "held"))
		require.NoError(t, typed.Release(ctx, trial))
		require.EqualValues(t, 1, a.started.Load())
	})
}

func TestABackupActsInAnotherGroupOnlyIfAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, production, a := t.Context(), newActingApp(), newActingApp()
		backup := pendingBackup(t, rafttest.New(t, 1, production.NewMachine, quiet), production)
		n := imported(t, leaderOf(rafttest.New(t, 1, production.NewMachine, quiet)), held(backup), a.NewMachine())
		backup = must(io.ReadAll(must(snapshot.RenameExport(bytes.NewReader(backup), "", n.Status().Group))))
		o := node.Options{ID: "n1", Group: n.Status().Group, Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}}

		_, err := node.Import(o, bytes.NewReader(backup))
		require.ErrorContains(t, err, "snapshot.HoldExport(backup) for a copy, or node.Act(backup)")
		require.Empty(t, must(os.ReadDir(o.Dir)))
		must(node.Import(o, node.Act(bytes.NewReader(backup))))

		err = n.Restore(ctx, bytes.NewReader(backup))
		require.ErrorContains(t, err, "node.Act(backup)")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		time.Sleep(10 * time.Second)
		require.Empty(t, a.sent.events())

		require.NoError(t, n.Restore(ctx, node.Act(bytes.NewReader(backup))))
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"a", "-a"}, describe(a.sent.events()))
	})
}

func TestEmptiedMemberKnowsTheBackupOfItsOwnGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, network := newActingApp(), transport.NewNetwork(1)
		peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
		start := func(p raft.Peer) (n *node.Node, stop func()) {
			o := node.Options{ID: p.ID, Dir: t.TempDir(), Peers: peers, Transport: network.Transport(p.Addr),
				StateMachine: a.NewMachine(), Logger: slog.New(slog.DiscardHandler)}
			n = must(node.Start(o))
			stop = sync.OnceFunc(func() { require.NoError(t, errors.Join(n.Stop(context.Background()), o.Transport.Close())) })
			t.Cleanup(stop)
			return n, stop
		}
		start(peers[0])
		start(peers[1])
		n, stop := start(peers[2])
		must(n.WaitLeader(t.Context()))
		must(a.grant.Do(t.Context(), n, Grant{"a", time.Hour}))
		backup := backupOf(t, n)
		stop()
		n, _ = start(peers[2])
		must(n.WaitLeader(t.Context()))

		require.NoError(t, n.Restore(t.Context(), bytes.NewReader(backup)))
	})
}

func TestMembersImportedWithAndWithoutTheHoldRefuseEachOther(t *testing.T) {
	slow.Test(t)
	for name, majorityHeld := range map[string]bool{"two are held": true, "one is held": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				production, a, network := newActingApp(), newActingApp(), transport.NewNetwork(1)
				backup := pendingBackup(t, rafttest.New(t, 1, production.NewMachine, quiet), production)
				peers := []raft.Peer{{ID: "odd", Addr: "odd:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
				var members []*node.Node
				for _, p := range peers {
					var r io.Reader = bytes.NewReader(backup)
					if (p.ID != "odd") == majorityHeld {
						r = held(backup)
					}
					o := node.Options{ID: p.ID, Group: "copy", Dir: t.TempDir(), Peers: peers, Transport: network.Transport(p.Addr),
						StateMachine: a.NewMachine(), Logger: slog.New(slog.DiscardHandler)}
					must(node.Import(o, node.Act(must(snapshot.RenameExport(r, "", o.Group)))))
					n := must(node.Start(o))
					t.Cleanup(func() {
						require.NoError(t, n.Stop(context.Background()))
						require.NoError(t, o.Transport.Close())
					})
					members = append(members, n)
				}
				time.Sleep(20 * time.Second)

				must(members[1].Read(t.Context()))
				require.Empty(t, members[0].Status().Leader)
				require.NotEmpty(t, members[0].Status().MismatchedPeers)
				require.Contains(t, fmt.Sprint(members[0].Health().Problems), "--hold")
				require.Equal(t, majorityHeld, len(a.sent.events()) == 0)
			})
		})
	}
}

func TestHoldOutlastsElectionsRestartsAndSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newActingApp()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		backup := pendingBackup(t, g, a)
		requireHeld := func() {
			t.Helper()
			time.Sleep(3 * time.Second)
			require.NotEmpty(t, warning(leaderOf(g), "held"))
			require.Equal(t, []string{"a"}, must(a.keys.Do(ctx, leaderOf(g), none{})))
			require.Len(t, a.sent.events(), 2)
			require.Zero(t, a.active.Load())
		}

		require.NoError(t, g.Node("n2").Restore(ctx, held(backup)))
		requireHeld()
		must(a.expire.Do(ctx, leaderOf(g), none{})) // as if the leader had appended it just before the restore
		must(leaderOf(g).TransferLeadership(ctx, ""))
		requireHeld()
		must(g.Node("n1").Snapshot(ctx))
		g.PowerLoss()
		g.Restart("n1", "n2", "n3")
		requireHeld()
		g.SameState()

		require.NoError(t, typed.Release(ctx, g.Node("n3")))
		time.Sleep(time.Second)
		require.Equal(t, []string{"a", "-a", "a", "-a"}, describe(a.sent.events()))
		require.EqualValues(t, 3, a.active.Load())
		g.Restart("n1") // its snapshot is held, and its log has the release
		time.Sleep(3 * time.Second)
		require.EqualValues(t, 3, a.active.Load())
	})
}

func TestRestoreChangesTheHistoryOfEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newActingApp()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		backup := pendingBackup(t, g, a)
		histories := map[string]bool{}
		for range 2 { // the same backup starts another history each time
			before := a.sent.events()
			histories[before[len(before)-1].History] = true
			require.NoError(t, g.Node("n1").Restore(ctx, bytes.NewReader(backup)))
			time.Sleep(time.Second)
			again := a.sent.events()[len(before):]
			require.Equal(t, []string{"a", "-a"}, describe(again))
			require.Equal(t, before[0].Cursor, again[0].Cursor, "an event of the backup keeps its cursor")
			require.NotEqual(t, before[1].Cursor, again[1].Cursor)
			require.NotContains(t, histories, again[0].History)
		}

		history := a.sent.events()[5].History
		must(g.Node("n1").Snapshot(ctx))
		g.Restart("n1", "n2") // from a snapshot, and from the log
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			time.Sleep(3 * time.Second)
			must(leaderOf(g).TransferLeadership(ctx, id))
			a.put(g, string(id))
			sent := a.sent.events()
			require.Equal(t, string(id), sent[len(sent)-1].Key)
			require.Equal(t, history, sent[len(sent)-1].History, "sent by %s", id)
		}
	})
}

func TestOnlyASoundTypedBackupCanBeHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLeases()
		g := rafttest.New(t, 1, a.NewMachine, quiet)
		a.put(g, "a")
		backup := backupOf(t, leaderOf(g))
		once := must(io.ReadAll(held(backup)))
		require.NoError(t, snapshot.VerifyExport(bytes.NewReader(once)))
		require.Equal(t, once, must(io.ReadAll(held(once))))
		for i := range backup {
			damaged := bytes.Clone(backup)
			damaged[i] ^= 0x10
			for _, input := range [][]byte{damaged, backup[:i]} {
				r, err := snapshot.HoldExport(bytes.NewReader(input))
				if err == nil {
					err = snapshot.VerifyExport(r)
				}
				require.Error(t, err, "at byte %d", i)
			}
		}
	})
}
