package raft

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// removeUnderLoad returns the leader, and a removed server that has got a later entry.
func (g *testGroup) removeUnderLoad() (leader, removed *testMember) {
	g.prepare = func(m *testMember) { m.config.TrailingLogs = 1 }
	leader = g.found(3)
	removed = g.members[2]
	g.write(leader, "before")
	g.must(leader.RemoveServer(removed.ID, 0, 0))
	time.Sleep(10 * time.Millisecond)
	g.write(leader, "after")
	settle()
	return leader, removed
}

// Programs take a snapshot before they shut down.
func TestSameRemovedServerAnswersSnapshot(t *testing.T) {
	compare(t, func(g *testGroup) {
		_, b := g.removeUnderLoad()
		f := async(b.Snapshot().Error) // any outcome will do
		settle()
		select {
		case <-f.done:
		default:
			g.Error("the call still waits on ", g.library)
		}
	})
}

func TestSameRemovedServerReturnsByASnapshot(t *testing.T) {
	compare(t, func(g *testGroup) {
		a, b := g.removeUnderLoad()
		time.Sleep(time.Minute)
		g.write(a, numbered(50)...)
		g.must(a.Snapshot())
		g.must(a.AddVoter(b.ID, b.Address, 0, 0))
		g.write(a, "back")
		g.allHave(slices.Concat([]string{"before", "after"}, numbered(50), []string{"back"})...)
		require.Equal(g, only(g.members...), a.GetConfiguration().Configuration())
		g.must(b.Snapshot())
	})
}
