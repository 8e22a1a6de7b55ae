package typed_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// A member of a small group that can't use its snapshot replays its own log, which may need a dropped command or check.

// moveToMemory restarts a member in memory, and returns the folder of its state on disk.
func (g *smallGroup) moveToMemory(id raft.PeerID) string {
	folder := g.prepareMoveToMemory(id)
	g.restart(id, node.BootstrapNever)
	return folder
}

func (g *smallGroup) prepareMoveToMemory(id raft.PeerID) string {
	folder := filepath.Join(g.members[id].dir, "data", "typed-state")
	require.NoError(g.t, os.MkdirAll(folder, 0o700))
	g.onDisk = false
	return folder
}

func aloneOnDisk(g *smallGroup) { g.onDisk, g.peers = true, g.peers[:1] }

func TestMoveToMemoryKeepsTheStateOnDiskUntilTheLogIsReplayed(t *testing.T) {
	slow.Test(t)
	runSmallGroup(t, "no member can replay its log", onDisk, func(t *testing.T, g *smallGroup) {
		g.dropOldCommand()
		for _, m := range g.members {
			m.stop()
		}
		var folders []string
		for _, p := range g.peers {
			folders = append(folders, g.moveToMemory(p.ID))
		}
		time.Sleep(time.Minute)

		g.onDisk = true
		for i, p := range g.peers {
			require.DirExists(t, folders[i])
			g.restart(p.ID, node.BootstrapNever)
		}
		require.Equal(t, 2, must(setNew.Do(t.Context(), g.members["n1"].Node, "milk")))
	})
	runSmallGroup(t, "the replay fails on the only member", aloneOnDisk, func(t *testing.T, g *smallGroup) {
		g.dropOldCommand()
		for range 2 {
			folder := g.prepareMoveToMemory("n1")
			require.ErrorIs(t, g.tryRestart("n1", node.BootstrapNever), raft.ErrFormat)
			require.DirExists(t, folder)
		}

		g.onDisk = true
		require.Equal(t, 2, must(setNew.Do(t.Context(), g.restart("n1", node.BootstrapNever).Node, "milk")))
	})
	runSmallGroup(t, "a command panics in the replay", aloneOnDisk, func(t *testing.T, g *smallGroup) {
		faulty := typed.New[tariff]()
		typed.Command(faulty, "old", func(*tariff, raft.Entry, string) (int, error) { panic("a bug of the new release") })
		typed.Command(faulty, "new", (*tariff).Set)
		g.program = faulty.NewMachine
		folder := g.prepareMoveToMemory("n1")

		if g.tryRestart("n1", node.BootstrapNever) == nil {
			<-g.members["n1"].Done()
		}

		require.DirExists(t, folder)
	})
	runSmallGroup(t, "the replay succeeds", onDisk, func(t *testing.T, g *smallGroup) {
		folder := g.moveToMemory("n3")

		require.EqualValues(t, 1, g.firstEntryOf("n3"))
		require.NoDirExists(t, folder)
	})
}

// waysToLoseTheSnapshot has functions after which a member can't use its newest snapshot at its next start.
var waysToLoseTheSnapshot = map[string]struct {
	adjust func(*smallGroup)
	lose   func(*smallGroup, raft.PeerID)
}{
	"a move to memory":        {onDisk, func(g *smallGroup, id raft.PeerID) { g.prepareMoveToMemory(id) }},
	"a damaged state on disk": {onDisk, func(g *smallGroup, id raft.PeerID) { g.members[id].store.Damage() }},
	"a damaged snapshot":      {inMemory, (*smallGroup).damageSnapshots},
	"a damaged manifest": {inMemory, func(g *smallGroup, id raft.PeerID) {
		manifests := must(filepath.Glob(filepath.Join(g.members[id].dir, "own", "*", "manifest")))
		require.NotEmpty(g.t, manifests)
		for _, name := range manifests {
			require.NoError(g.t, os.Truncate(name, 10))
		}
	}},
}

func TestMemberWithoutItsSnapshotReplaysNoDroppedCommand(t *testing.T) {
	slow.Test(t)
	for name, way := range waysToLoseTheSnapshot {
		runSmallGroup(t, name, way.adjust, func(t *testing.T, g *smallGroup) {
			g.dropOldCommand()
			way.lose(g, "n3")
			g.restart("n3", node.BootstrapNever)
			g.firstEntryOf("n3")

			g.restart("n3", node.BootstrapNever)
			g.lead("n3")
			require.Equal(t, 2, must(setNew.Do(t.Context(), g.members["n3"].Node, "milk")))
		})
		runSmallGroup(t, name+" without a dropped command needs no leader", way.adjust, func(t *testing.T, g *smallGroup) {
			g.members["n1"].stop()
			g.members["n2"].stop()
			way.lose(g, "n3")
			require.False(t, g.restart("n3", node.BootstrapNever).Status().LacksState)
		})
	}
	runSmallGroup(t, "a learner of the only voter", aloneOnDisk, func(t *testing.T, g *smallGroup) {
		g.add("n2", node.AddLearner)
		g.firstEntryOf("n2")
		must(setOld.Do(t.Context(), g.members["n1"].Node, "milk"))
		g.firstEntryOf("n2")
		for _, m := range g.members {
			must(m.Snapshot(t.Context()))
		}
		g.dropOldCommand()
		g.moveToMemory("n2")
		g.firstEntryOf("n2")
	})
	runSmallGroup(t, "the group has shrunk to one voter since the snapshot", onDisk, func(t *testing.T, g *smallGroup) {
		g.dropOldCommand()
		must(g.members["n1"].ChangePeers(t.Context(), node.Remove("n2", "n3")))
		g.prepareMoveToMemory("n1")
		require.ErrorContains(t, g.tryRestart("n1", node.BootstrapNever), `there is no command "old"`)
	})
}

// signUps returns a program whose command "old" signs up a name. Only its check keeps the names unique in a replay.
func signUps(hasCheck, hasIndex bool, options ...typed.Option) *typed.App[roster] {
	app := typed.New[roster](options...)
	typed.Command(app, "old", func(r *roster, e raft.Entry, name string) (int, error) {
		for _, p := range r.Players.All() {
			if hasCheck && p.Nick == name {
				return 0, errors.New("the name is taken")
			}
		}
		r.Players.Set(fmt.Sprint(e.Index), player{Nick: name})
		return r.Players.Len(), nil
	})
	if hasIndex {
		typed.Index[string](app, "nick", players, "Nick", typed.Unique())
	}
	return app
}

func TestMemberWithoutItsSnapshotReplaysNoDroppedCheck(t *testing.T) {
	slow.Test(t)
	notAtomic, checked, indexed := signUps(true, false, typed.NoRollback()), signUps(true, false), signUps(false, true)
	// Only a leader with atomic commands marks this call as atomic.
	signUp := typed.Command(typed.New[tariff](typed.NoRollback()), "old", (*tariff).Set)
	for name, way := range waysToLoseTheSnapshot {
		// In each group, the first release refuses a duplicate, all members take a snapshot, and the second release rolls out.
		run := func(what string, voters int, first, second *typed.App[roster], test func(*testing.T, *smallGroup)) {
			bubble.Run(t, name+" "+what, func(t *testing.T) {
				g := newSmallGroup(t)
				way.adjust(g)
				g.peers, g.program = g.peers[:voters], first.NewMachine
				for _, p := range g.peers {
					g.startEmpty(p.ID, node.BootstrapIfEmpty)
				}
				g.lead("n1")
				for range 2 {
					must(g.members["n1"].Apply(t.Context(), signUp.Encode("ann")))
				}
				time.Sleep(time.Second)
				for _, m := range g.members {
					must(m.Snapshot(t.Context()))
				}
				g.program = second.NewMachine
				for _, p := range g.peers {
					g.restart(p.ID, node.BootstrapNever)
				}
				g.lead("n1")
				way.lose(g, "n1")
				test(t, g)
			})
		}
		hasNoDuplicate := func(t *testing.T, g *smallGroup) {
			g.firstEntryOf("n1")
			applied := must(g.members["n1"].Apply(t.Context(), signUp.Encode("bob")))
			require.Equal(t, 2, must(signUp.Result(applied.Value)))
		}
		replays := func(t *testing.T, g *smallGroup) {
			require.False(t, g.restart("n1", node.BootstrapNever).Status().LacksState)
			hasNoDuplicate(t, g)
		}

		run("beside a leader", 3, notAtomic, indexed, func(t *testing.T, g *smallGroup) {
			g.restart("n1", node.BootstrapNever)
			hasNoDuplicate(t, g)
		})
		run("on the only voter", 1, notAtomic, indexed, func(t *testing.T, g *smallGroup) {
			for range 2 {
				err := g.tryRestart("n1", node.BootstrapNever)
				require.ErrorIs(t, err, raft.ErrFormat)
				require.ErrorContains(t, err, "no typed.Unique")
			}

			// Follow the error's advice.
			g.program = checked.NewMachine
			g.restart("n1", node.BootstrapNever)
			g.lead("n1")
			must(g.members["n1"].Snapshot(t.Context()))
			g.program = indexed.NewMachine
			replays(t, g)
		})
		run("after atomic commands", 1, checked, indexed, replays)
		run("without a unique index", 1, notAtomic, checked, replays)
	}
}
