package typed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// This file runs groups whose members keep their Maps on disk.

type (
	guild struct {
		People typed.Map[string, person]
		Joined int
	}
	person struct {
		Mail string
		// Recovers makes the command recover any panic, as a careless program might.
		Recovers bool
	}
	joining struct {
		Name string
		Who  person
	}
	guildApp struct {
		*typed.App[guild]
		join *typed.CommandOf[joining, int]
		find *typed.QueryOf[string, string]
	}
)

func newGuild() guildApp {
	app := typed.New[guild](typed.Atomic())
	byMail := typed.Index[string](app, "mail", func(r *guild) *typed.Map[string, person] { return &r.People }, "Mail", typed.Unique())
	join := typed.Command(app, "join", func(r *guild, _ raft.Entry, j joining) (_ int, err error) {
		defer func() {
			if j.Who.Recovers && recover() != nil {
				err = errors.New("something went wrong")
			}
		}()
		r.People.Set(j.Name, j.Who)
		r.Joined++
		return r.Joined, nil
	})
	find := typed.Query(app, "find", func(r *guild, mail string) (string, error) {
		for name := range byMail.Range(r, typed.Equal(mail)) {
			return name, nil
		}
		return "", nil
	})
	return guildApp{app, join, find}
}

func joiningOf(i int) joining {
	return joining{fmt.Sprint("p", i), person{Mail: fmt.Sprint(i, "@example.com")}}
}

// diskGroup is a group whose members keep their logs in files. A member with a disk keeps its Maps there.
type diskGroup struct {
	t       *testing.T
	dir     string
	links   map[raft.PeerID]transport.Transport
	peers   []raft.Peer
	logs    map[raft.PeerID]*boltlog.Store
	nodes   map[raft.PeerID]*node.Node
	disks   map[raft.PeerID]*kvtest.Disk
	program program
}

// newDiskGroup starts the members n1 to n<size>, of which the given ones have a disk. n1 leads.
func newDiskGroup(t *testing.T, p program, size int, onDisk ...raft.PeerID) *diskGroup {
	g := &diskGroup{t: t, dir: t.TempDir(), links: map[raft.PeerID]transport.Transport{}, program: p,
		logs: map[raft.PeerID]*boltlog.Store{}, nodes: map[raft.PeerID]*node.Node{}, disks: map[raft.PeerID]*kvtest.Disk{}}
	network := transport.NewNetwork(1)
	for i := range size {
		id := fmt.Sprint("n", i+1)
		g.peers = append(g.peers, raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"})
		g.links[raft.PeerID(id)] = network.Transport(id + ":1")
		// Unlike segments, this store does not bring compacted entries back after a restart.
		g.logs[raft.PeerID(id)] = must(boltlog.Open(filepath.Join(g.dir, id+".log"), boltlog.Options{Peer: raft.PeerID(id)}))
	}
	for _, id := range onDisk {
		g.disks[id] = &kvtest.Disk{}
	}
	t.Cleanup(func() {
		for id := range g.nodes {
			g.stop(id)
		}
		for id, link := range g.links {
			require.NoError(t, errors.Join(link.Close(), g.logs[id].Close()))
		}
	})
	for _, p := range g.peers {
		g.restart(p.ID)
	}
	g.lead("n1")
	return g
}

func (g *diskGroup) options(id raft.PeerID) node.Options {
	o := node.Options{
		ID: id, Dir: filepath.Join(g.dir, string(id)), Peers: g.peers, StateMachine: g.program.NewMachine(),
		Transport: g.links[id], Store: g.logs[id], Logger: slog.New(slog.DiscardHandler),
		Snapshot: node.SnapshotPolicy{TrailingEntries: -1, Keep: 1},
	}
	if disk := g.disks[id]; disk != nil {
		o.State = disk
	}
	return o
}

func (g *diskGroup) stop(id raft.PeerID) {
	if n := g.nodes[id]; n != nil {
		require.NoError(g.t, n.Stop(context.Background()))
		delete(g.nodes, id)
	}
}

func (g *diskGroup) restart(id raft.PeerID) *node.Node {
	g.stop(id)
	g.nodes[id] = must(node.Start(g.options(id)))
	return g.nodes[id]
}

func (g *diskGroup) lead(id raft.PeerID) {
	g.t.Helper()
	require.Eventually(g.t, func() bool {
		_, _ = g.nodes[id].TransferLeadership(g.t.Context(), id)
		return g.nodes[id].Status().Role == node.Leader
	}, time.Minute, 100*time.Millisecond)
}

// compact makes all members take a snapshot, and so drop their logs.
func (g *diskGroup) compact() {
	for _, n := range g.nodes {
		must(n.Read(g.t.Context()))
		must(n.Snapshot(g.t.Context()))
	}
	time.Sleep(time.Second)
	for _, n := range g.nodes {
		require.Greater(g.t, n.Status().First, raft.Index(1))
	}
}

func (g *diskGroup) requireSameStates() {
	g.t.Helper()
	for _, n := range g.nodes {
		ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
		defer cancel()
		must(n.Read(ctx))
	}
	require.Len(g.t, must(g.nodes["n1"].Verify(g.t.Context())).Agreed, len(g.peers))
}

func (a guildApp) joinAll(g *diskGroup, from, to int) {
	for i := from; i < to; i++ {
		must(a.join.Do(g.t.Context(), g.nodes["n1"], joiningOf(i), typed.Key(fmt.Sprint(i))))
	}
}

func TestARestartOnDiskAppliesOnlyTheEndOfTheLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, app := t.Context(), newGuild()
		g := newDiskGroup(t, app, 1, "n1")
		app.joinAll(g, 0, 50)
		require.True(t, must(g.nodes["n1"].Snapshot(ctx)).Mark)
		app.joinAll(g, 50, 52)

		n := g.restart("n1")

		require.Equal(t, "p51", must(app.find.Do(ctx, n, "51@example.com")))
		require.Equal(t, "p7", must(app.find.Do(ctx, n, "7@example.com")))
		require.LessOrEqual(t, n.StateMachine().(interface{ Runs() uint64 }).Runs(), uint64(2))
		require.Equal(t, 8, must(app.join.Do(ctx, n, joiningOf(7), typed.Key("7"))), "the key still has its result")
		_, err := app.join.Do(ctx, n, joining{"other", joiningOf(7).Who})
		require.ErrorIs(t, err, typed.ErrDuplicate)
		require.Equal(t, 53, must(app.join.Do(ctx, n, joiningOf(52))))
	})
}

func TestAServiceMovesToDiskAndBackByRollingRestarts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		app, joined := newGuild(), 0
		g := newDiskGroup(t, app, 3)
		for _, toDisk := range []bool{true, false, true} {
			for _, p := range g.peers {
				app.joinAll(g, joined, joined+10)
				joined += 10
				g.compact()
				if toDisk {
					g.disks[p.ID] = &kvtest.Disk{}
				} else {
					delete(g.disks, p.ID)
				}
				g.restart(p.ID)
				g.requireSameStates()
			}
		}
		require.Equal(t, "p0", must(app.find.Do(t.Context(), g.nodes["n3"], "0@example.com")))
	})
}

func TestMembersInMemoryAndOnDiskRestoreEachOthersBackups(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, app := t.Context(), newGuild()
		g := newDiskGroup(t, app, 3, "n1", "n2")
		app.joinAll(g, 0, 30)
		for i, ids := range [][2]raft.PeerID{{"n1", "n3"}, {"n3", "n2"}} {
			var backup bytes.Buffer
			must(g.nodes[ids[0]].Backup(ctx, &backup))
			app.joinAll(g, 100+i, 101+i)

			require.NoError(t, g.nodes[ids[1]].Restore(ctx, &backup))

			g.requireSameStates()
			g.compact()
			n := g.restart("n2")
			require.Empty(t, must(app.find.Do(ctx, n, joiningOf(100+i).Who.Mail)))
			require.Equal(t, "p29", must(app.find.Do(ctx, n, "29@example.com")))
			require.Less(t, g.disks["n2"].Entries(), 2*30+10, "the replaced state is deleted")
		}
	})
}

func TestALostOrDamagedStateIsRefilled(t *testing.T) {
	for name, harm := range map[string]func(*diskGroup){
		"lost":    func(g *diskGroup) { g.disks["n2"] = &kvtest.Disk{} },
		"damaged": func(g *diskGroup) { g.disks["n2"].Damage() },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			app := newGuild()
			g := newDiskGroup(t, app, 3, "n1", "n2", "n3")
			app.joinAll(g, 0, 30)
			g.compact()
			g.stop("n2")

			harm(g)

			g.restart("n2")
			g.requireSameStates()
		})
	}
}

// storeAt opens the store in dir, as if it had been moved into the member's directory.
type storeAt struct {
	kv.Engine
	dir string
}

func (s storeAt) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	o.Dir = s.dir
	return s.Engine.OpenStore(ctx, o)
}

func TestTheStateOfAnotherGroupIsRefused(t *testing.T) {
	for _, compacts := range []bool{false, true} {
		bubble.Run(t, fmt.Sprint("compacts=", compacts), func(t *testing.T) {
			app := newGuild()
			other, g := newDiskGroup(t, app, 1, "n1"), newDiskGroup(t, app, 3, "n1", "n2", "n3")
			app.joinAll(other, 100, 120)
			other.compact()
			other.stop("n1")
			if compacts {
				app.joinAll(g, 200, 201)
				g.compact()
			}
			app.joinAll(g, 0, 30)
			must(g.nodes["n2"].Read(t.Context()))
			g.stop("n2")

			// A refused start must leave the state as it was.
			for range 2 {
				o := g.options("n2")
				o.State = storeAt{other.disks["n1"], filepath.Join(other.dir, "n1", "typed-state")}

				_, err := node.Start(o)

				require.ErrorIs(t, err, raft.ErrWrongCluster)
			}
			require.Equal(t, "p119", must(app.find.Do(t.Context(), other.restart("n1"), "119@example.com")))
			g.disks["n2"] = &kvtest.Disk{}
			g.restart("n2")
			g.requireSameStates()
		})
	}
}

func TestAMoveToMemoryDoesNotBlameTheDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		app := newGuild()
		g := newDiskGroup(t, app, 3, "n2")
		require.NoError(t, os.Mkdir(filepath.Join(g.dir, "n2", "typed-state"), 0o700))
		app.joinAll(g, 0, 5)
		g.compact()
		g.stop("n2")
		var log bytes.Buffer
		inMemory := g.options("n2")
		inMemory.State, inMemory.Logger = nil, slog.New(slog.NewTextHandler(&log, nil))

		g.nodes["n2"] = must(node.Start(inMemory))

		g.requireSameStates()
		g.stop("n2")
		require.Contains(t, log.String(), "has moved to memory")
		require.NotRegexp(t, "check the disk|corrupt|level=ERROR", log.String())
	})
}

func TestAReadErrorStopsOneMemberAndIsNoAnswer(t *testing.T) {
	for _, recovers := range []bool{false, true} {
		for _, victim := range []raft.PeerID{"n1", "n2"} {
			bubble.Run(t, fmt.Sprint(victim, " recovers=", recovers), func(t *testing.T) {
				ctx, app := t.Context(), newGuild()
				g := newDiskGroup(t, app, 3, "n1", "n2", "n3")
				app.joinAll(g, 0, 5)
				g.compact()
				g.disks[victim].FailRead(0)

				count, err := app.join.Do(ctx, g.nodes["n3"], joining{"late", person{"late", recovers}}, typed.Key("late"))

				require.NoError(t, err)
				require.Equal(t, 6, count)
				<-g.nodes[victim].Done()
				require.ErrorIs(t, g.nodes[victim].Err(), kvtest.ErrInjected)
				require.NotContains(t, g.nodes[victim].Err().Error(), "panic")
				g.restart(victim)
				g.requireSameStates()
			})
		}
	}
}

func TestAReadErrorInAQueryIsAnErrorOfTheMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		app := newGuild()
		g := newDiskGroup(t, app, 1, "n1")
		app.joinAll(g, 0, 5)
		g.compact()
		g.disks["n1"].FailRead(0)

		_, err := app.find.Do(t.Context(), g.nodes["n1"], "1@example.com")

		requireFails(t, err, raft.ErrFailed, raft.NotAppended)
		<-g.nodes["n1"].Done()
	})
}

func TestAGroupOnDiskGoesOnAfterAllMembersHaveStopped(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		app := newGuild()
		g := newDiskGroup(t, app, 3, "n1", "n2", "n3")
		app.joinAll(g, 0, 40)
		for _, p := range g.peers {
			g.stop(p.ID)
		}
		for _, p := range g.peers {
			g.restart(p.ID)
		}

		require.Equal(t, 41, must(app.join.Do(t.Context(), g.nodes["n1"], joiningOf(40))))
		g.requireSameStates()
	})
}

// A canary that has dropped a field misses the changes of that field, and one that has added a field stores what the
// old program can't read. Neither must survive the rollback.
func TestACanaryOnDiskIsRolledBack(t *testing.T) {
	type without struct{ Sum int64 }
	added, _ := till(countWith)
	removed, _ := till(func(s *without, n int64) { s.Sum += n })
	for name, canary := range map[string]program{"added": added, "removed": removed} {
		bubble.Run(t, name, func(t *testing.T) {
			app, pay := till(count1)
			g := newDiskGroup(t, app, 3, "n1", "n2", "n3")
			g.program = canary
			g.restart("n3")
			time.Sleep(5 * time.Second)
			must(pay.Do(t.Context(), g.nodes["n1"], 300))
			g.compact()

			g.program = app
			g.restart("n3")

			time.Sleep(5 * time.Second)
			g.requireSameStates()
		})
	}
}

// After a restart, the member applies configurations again that are older than its state, and don't yet make it a canary.
func TestACanaryOnDiskIsRolledBackAfterAnInterruptedRestart(t *testing.T) {
	for writes := range 7 {
		bubble.Run(t, fmt.Sprint(writes, " writes"), func(t *testing.T) {
			app, pay := till(count1)
			g := newDiskGroup(t, app, 3, "n3")
			g.program, _ = till(countWith)
			g.restart("n3")
			time.Sleep(5 * time.Second)
			must(pay.Do(t.Context(), g.nodes["n1"], 300))
			must(g.nodes["n3"].Read(t.Context()))
			must(g.nodes["n3"].StateMachine().(interface{ Durable() bridge.Durable }).Durable().Applied())
			g.stop("n3")
			g.disks["n3"].FailWrite(writes)
			g.restart("n3")
			time.Sleep(5 * time.Second)
			g.stop("n3")
			g.disks["n3"].Heal()

			g.program = app
			g.restart("n3")

			time.Sleep(5 * time.Second)
			g.requireSameStates()
		})
	}
}

// The upgraded member saves no snapshot while the other one is known to have the removed field.
func TestAMemberWithoutItsStateCompletesAnUpgradeThatRemovesAField(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		old, pay := till(func(s *tillWith, n int64) { s.Sum += n })
		g := newDiskGroup(t, old, 2, "n1", "n2")
		must(pay.Do(t.Context(), g.nodes["n1"], 300))
		g.compact()
		g.program, _ = till(func(s *till1, n int64) { s.Sum += n })
		g.restart("n1")
		time.Sleep(5 * time.Second)
		g.stop("n2")
		g.disks["n2"] = &kvtest.Disk{}

		g.restart("n2")

		g.requireSameStates()
	})
}

func TestAStateThatNoMemberCanReadIsKept(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		old, _ := till(count1)
		later, pay := till(countWith)
		g := newDiskGroup(t, later, 1, "n1")
		must(pay.Do(ctx, g.nodes["n1"], 300))
		g.compact()
		want := digestOf(g.nodes["n1"].StateMachine())
		g.stop("n1")

		g.program = old
		_, err := node.Start(g.options("n1"))

		require.ErrorIs(t, err, raft.ErrFormat)
		require.ErrorContains(t, err, `no field "Last"`)
		g.program = later
		require.Equal(t, want, digestOf(g.restart("n1").StateMachine()))
	})
}

func TestTheOnlyMemberDoesNotStartWithoutItsStateOnDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		app := newGuild()
		g := newDiskGroup(t, app, 1, "n1")
		store := filepath.Join(g.dir, "n1", "typed-state")
		require.NoError(t, os.Mkdir(store, 0o700))
		app.joinAll(g, 0, 5)
		g.compact()
		g.stop("n1")
		inMemory := g.options("n1")
		inMemory.State = nil

		_, err := node.Start(inMemory)

		require.ErrorContains(t, err, "take a backup")
		require.DirExists(t, store)

		must(g.restart("n1").Backup(t.Context(), new(bytes.Buffer)))
		delete(g.disks, "n1")
		require.Equal(t, "p4", must(app.find.Do(t.Context(), g.restart("n1"), "4@example.com")))
		require.NoDirExists(t, store)
	})
}

type wrapped struct{ fsm.StateMachine }

func (w wrapped) Unwrap() fsm.StateMachine { return w.StateMachine }

func TestWhatCannotBeOnDiskIsRefused(t *testing.T) {
	network := transport.NewNetwork(1)
	o := node.Options{ID: "n1", Dir: t.TempDir(), Transport: network.Transport("n1:1"), State: &kvtest.Disk{}}

	o.StateMachine = wrapped{newGuild().NewMachine()}
	require.ErrorContains(t, o.Validate(), "without a wrapper")

	o.StateMachine = typed.New[int](typed.Codec(func(any) ([]byte, error) { return nil, nil }, func([]byte, any) error { return nil })).NewMachine()
	_, err := node.Start(o)
	require.ErrorContains(t, err, "leave Options.State unset")

	host := must(node.NewHost(node.HostOptions{ID: "h1", Dir: t.TempDir(), Transport: network.Transport("h1:1")}))
	defer func() { require.NoError(t, host.Stop(context.Background())) }()
	_, err = host.Start(node.Options{Group: "g", StateMachine: newGuild().NewMachine(), State: o.State})
	require.ErrorContains(t, err, "Options.State must be zero in a Host")
}

// brittle can't be encoded while it is set.
type brittle bool

func (b brittle) MarshalBinary() ([]byte, error) {
	if b {
		return nil, errors.New("it has cracked")
	}
	return nil, nil
}

func (*brittle) UnmarshalBinary([]byte) error { return nil }

func TestAStateThatCannotBeEncodedStopsNoMemberOnDisk(t *testing.T) {
	type state struct {
		Counts typed.Map[int, int]
		Vase   brittle
	}
	bubble.Test(t, func(t *testing.T) {
		ctx, app := t.Context(), typed.New[state]()
		count := typed.Command(app, "count", func(s *state, _ raft.Entry, crack bool) (int, error) {
			s.Vase = brittle(crack)
			s.Counts.Set(s.Counts.Len(), 1)
			return s.Counts.Len(), nil
		})
		g := newDiskGroup(t, app, 1, "n1")
		for range 50 {
			must(count.Do(ctx, g.nodes["n1"], true))
		}
		require.Contains(t, fmt.Sprint(g.nodes["n1"].Health().Warnings), "it has cracked")

		must(count.Do(ctx, g.nodes["n1"], false))
		g.compact()

		require.Empty(t, g.nodes["n1"].Health().Warnings)
		require.Equal(t, 52, must(count.Do(ctx, g.restart("n1"), false)))
	})
}

func TestChangesThatHaveWaitedGetACheckpointBeforeOneIsDue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		app, disk := typed.New[typed.Map[int, int]](), &kvtest.Disk{}
		set := typed.Command(app, "set", func(m *typed.Map[int, int], _ raft.Entry, key int) (none, error) {
			m.Set(key, 1)
			return none{}, nil
		})
		d := newDirect(t, must(openOn(t, disk, app)))
		written(bridge.MachineOf(d.machines[0]).Durable().Checkpoint())
		empty := disk.Entries()
		const keys = 5
		for key := range keys {
			must(set.Do(t.Context(), d, key))
		}
		synctest.Wait()
		require.Equal(t, empty, disk.Entries())

		time.Sleep(5 * time.Second)
		must(set.Do(t.Context(), d, 0))

		synctest.Wait()
		require.Equal(t, empty+keys, disk.Entries())
	})
}
