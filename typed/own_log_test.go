package typed_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// A member of a small group that can't use its snapshot replays its own log, which may have a dropped command.

// moveToMemory restarts a member in memory, and returns the folder of its state on disk.
func (g *smallGroup) moveToMemory(id raft.PeerID) string {
	folder := filepath.Join(g.members[id].dir, "data", "typed-state")
	require.NoError(g.t, os.MkdirAll(folder, 0o700))
	g.onDisk = false
	g.restart(id, node.BootstrapNever)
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
			folder := g.moveToMemory("n1")
			time.Sleep(time.Minute)
			require.ErrorIs(t, g.members["n1"].Err(), raft.ErrFormat)
			require.DirExists(t, folder)
		}

		g.onDisk = true
		require.Equal(t, 2, must(setNew.Do(t.Context(), g.restart("n1", node.BootstrapNever).Node, "milk")))
	})
	runSmallGroup(t, "the replay succeeds", onDisk, func(t *testing.T, g *smallGroup) {
		folder := g.moveToMemory("n3")

		require.EqualValues(t, 1, g.firstEntryOf("n3"))
		require.NoDirExists(t, folder)
	})
}

// waysToLoseTheSnapshot has functions that restart n3 so that it can't use its newest snapshot.
var waysToLoseTheSnapshot = map[string]struct {
	adjust, restart func(*smallGroup)
}{
	"a move to memory": {onDisk, func(g *smallGroup) { g.moveToMemory("n3") }},
	"a damaged state on disk": {onDisk, func(g *smallGroup) {
		g.members["n3"].store.Damage()
		g.restart("n3", node.BootstrapNever)
	}},
	"a damaged snapshot": {inMemory, func(g *smallGroup) {
		g.damageSnapshots("n3")
		g.restart("n3", node.BootstrapNever)
	}},
}

func TestMemberWithoutItsSnapshotReplaysNoDroppedCommand(t *testing.T) {
	slow.Test(t)
	for name, way := range waysToLoseTheSnapshot {
		runSmallGroup(t, name, way.adjust, func(t *testing.T, g *smallGroup) {
			g.dropOldCommand()
			way.restart(g)
			g.firstEntryOf("n3")

			g.restart("n3", node.BootstrapNever)
			g.lead("n3")
			require.Equal(t, 2, must(setNew.Do(t.Context(), g.members["n3"].Node, "milk")))
		})
		runSmallGroup(t, name+" without a dropped command needs no leader", way.adjust, func(t *testing.T, g *smallGroup) {
			g.members["n1"].stop()
			g.members["n2"].stop()
			way.restart(g)
			require.False(t, g.members["n3"].Status().LacksState)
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
		g.moveToMemory("n1")
		<-g.members["n1"].Done()
		require.ErrorContains(t, g.members["n1"].Err(), `there is no command "old"`)
	})
}

func TestMemberWithoutItsSnapshotReplaysNoDroppedCheck(t *testing.T) {
	t.Skip("known fault: the member replays its own log, and diverges; see docs/INDEXES.md#add-a-unique-index")
	// The command "old" of this release does something else, as it would without a check.
	next := typed.New[tariff]()
	typed.Command(next, "old", func(s *tariff, e raft.Entry, item string) (int, error) { return s.Set(e, item+"!") })
	typed.Command(next, "new", (*tariff).Set)
	for name, way := range waysToLoseTheSnapshot {
		runSmallGroup(t, name, way.adjust, func(t *testing.T, g *smallGroup) {
			g.program = next.NewMachine
			for _, p := range g.peers {
				g.restart(p.ID, node.BootstrapNever)
			}
			way.restart(g)
			g.firstEntryOf("n3")
		})
	}
}
