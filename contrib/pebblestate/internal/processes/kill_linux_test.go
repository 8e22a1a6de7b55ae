package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// layouts are the values of --typed-state in the groups under test.
var layouts = map[string][]string{"mixed": {"memory", "disk", "disk"}, "disk": {"disk", "disk", "disk"}}

func TestKillsLoseNothing(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, states := range layouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, t.TempDir, states)
			l := g.startLoad()
			// The log must outgrow its first file, or it would keep all entries.
			l.advance(600)
			faults := []func(){g.killLeader, g.killFollower, g.killAll, g.killInCheckpoint, g.killInRefill, g.killInMoveToDisk}
			for _, i := range g.random.Perm(len(faults)) {
				faults[i]()
				g.awaitReady()
				l.advance(20 + g.random.IntN(80))
			}
			l.finish()
		})
	}
}

func (g *group) killLeader() {
	m := g.leader()
	g.kill(m)
	g.start(m)
}

func (g *group) killFollower() {
	leader, m := g.leader(), g.anyOnDisk()
	for m == leader {
		m = g.anyOnDisk()
	}
	g.kill(m)
	g.start(m)
}

func (g *group) killAll() {
	for _, m := range g.members {
		g.kill(m)
	}
	for _, m := range g.members {
		g.start(m)
	}
}

// dieInCommit starts a member that is killed during one of its first commits to the store, and starts it again.
func (g *group) dieInCommit(m *member, among int) {
	g.start(m, fmt.Sprint("--die-at=", 1+g.random.IntN(among)))
	m.AwaitLog(dyingLine)
	require.ErrorContains(g.t, m.Wait(), "killed")
	g.start(m)
}

func (g *group) killInCheckpoint() {
	m := g.anyOnDisk()
	g.kill(m)
	g.dieInCommit(m, 8)
}

// loadCommits is the number of commits with which a snapshot is loaded: the Map, the indexes, and a checkpoint.
const loadCommits = 5

func (g *group) killInRefill() {
	m := g.anyOnDisk()
	g.kill(m)
	require.NoError(g.t, os.RemoveAll(filepath.Join(m.dir, "typed-state")))
	g.dieInCommit(m, loadCommits)
}

func (g *group) killInMoveToDisk() {
	m := g.anyOnDisk()
	m.Stop()
	m.state = "memory"
	g.start(m)
	g.awaitReady()
	g.await("the state is in a snapshot", "POST", m.url("/raft/snapshot"), nil)
	// This start deletes the store, if the last one had to wait for the leader's snapshot.
	g.kill(m)
	g.start(m)
	g.awaitReady()
	require.NoDirExists(g.t, filepath.Join(m.dir, "typed-state"))

	g.kill(m)
	m.state = "disk"
	g.dieInCommit(m, loadCommits)
}
