package balance

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

func TestOnlyAnOperatorMovesAGroupOffFullDisks(t *testing.T) {
	// The group is on n0, n1 and n2. Its leader n2 still has room.
	w := newWorld(rand.New(rand.NewPCG(0, 0)), 4, 3, 1)
	w.groups["g0"].Problems = []Problem{
		{Kind: health.DiskFull, Member: "n0"}, {Kind: health.DiskFull, Member: "n1"}, {Kind: health.Blocked},
	}
	automatic := w.goal(3)
	automatic.Unusable = map[Voter]bool{{"g0", "n0"}: true, {"g0", "n1"}: true}
	require.Empty(t, w.cluster().Repair(automatic).Steps)
	require.Empty(t, w.cluster().Rebalance(true).Steps)
	require.Empty(t, w.cluster().DrainLeaders("n2").Steps)

	for _, id := range []raft.PeerID{"n0", "n2"} {
		move := Step{Kind: StepMove, Group: "g0", From: id, To: "n3", AnyTo: true}
		require.Equal(t, []Step{{Kind: StepDrain, From: id}, move, {Kind: StepConfirm, From: id}}, w.cluster().Drain(id, notice.Drained).Steps)

		drained := w.goal(3)
		drained.States[id] = notice.Drained
		require.Equal(t, []Step{move}, w.cluster().Repair(drained).Steps)
	}
}

func TestRepairReplacesADeadProcessBesideFullDisks(t *testing.T) {
	// The group is on n0, n1 and n2. n0 is dead, n1 is full, and the leader n2 still has room.
	w, cluster := withDeadProcess(1)
	w.groups["g0"].Problems = []Problem{
		{Kind: health.Silent, Member: "n0"}, {Kind: health.DiskFull, Member: "n1"}, {Kind: health.Blocked},
	}
	goal := w.goal(3)
	goal.Dead, goal.Unusable = []raft.PeerID{"n0"}, map[Voter]bool{{"g0", "n0"}: true, {"g0", "n1"}: true}
	want := []Step{{Kind: StepMove, Group: "g0", From: "n0", To: "n3", AnyTo: true}}
	for _, drained := range []raft.PeerID{"n0", "n1", "n2", "n5"} {
		goal.States = map[raft.PeerID]notice.State{drained: notice.Drained}
		require.Equal(t, want, cluster().Repair(goal).Steps, "%s is drained", drained)
	}

	w.groups["g0"].Problems = append(w.groups["g0"].Problems, Problem{Kind: health.Stalled, Member: "n2"})
	require.Empty(t, cluster().Repair(goal).Steps, "the group may hang on every replica")
}

func TestPlanNamesTheFullVoterForWhichAChangeWaits(t *testing.T) {
	w, cluster := withDeadProcess(1)
	g, goal := w.groups["g0"], w.goal(3)
	g.Changing, g.Problems = true, []Problem{{Kind: health.Silent, Member: "n0"}, {Kind: health.DiskFull, Member: "n1"}}
	require.Equal(t, "its members are being changed", cluster().Repair(goal).Skipped[0].Reason)

	g.Problems = append(g.Problems, Problem{Kind: health.Blocked})
	require.Contains(t, cluster().Repair(goal).Skipped[0].Reason, "the change waits for n1, whose disk is too full")
}
