package balance

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func (w *world) goal(voters int) Goal {
	goal := Goal{Voters: map[raft.GroupID]int{}, States: map[raft.PeerID]notice.State{},
		Even: true}
	for id := range w.groups {
		goal.Voters[id] = voters
	}
	return goal
}

func TestRepairConverges(t *testing.T) {
	slow.Test(t)
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		w.complicate(r)
		goal := w.goal(3 + 2*r.IntN(2))
		for _, id := range []raft.PeerID{"n0", "n1"}[:r.IntN(3)] {
			goal.States[id] = notice.Drained
		}
		for round := 0; ; round++ {
			steps := w.cluster().Repair(goal).Steps
			if len(steps) == 0 {
				return
			}
			for _, s := range filter(steps, func(s Step) bool { return s.AnyTo }) {
				require.NotContains(t, goal.States, s.To, s)
			}
			require.Less(t, round, 8, steps)
			w.run(t, steps)
		}
	})
}

// withDeadProcess returns n1 to n5, and groups on n0, n1 and n2. n0 does not answer.
func withDeadProcess(groups int) (*world, func() Cluster) {
	w := newWorld(rand.New(rand.NewPCG(1, 0)), 6, 3, groups)
	return w, func() Cluster {
		c := w.cluster()
		delete(c, "n0")
		return c
	}
}

func TestRepairReplacesOnlyMembersThatTheGroupCannotReachEither(t *testing.T) {
	w, cluster := withDeadProcess(2)
	w.groups["g1"].Problems = []Problem{{Kind: health.Silent, Member: "n0"}}
	goal := w.goal(3)
	goal.Even = false
	require.Empty(t, cluster().Repair(goal).Steps, "it is not dead yet")

	goal.Dead, goal.Even = []raft.PeerID{"n0"}, true
	require.Equal(t, []Step{{Kind: StepMove, Group: "g1", From: "n0", To: "n3", AnyTo: true}},
		cluster().Repair(goal).Steps)
}

func TestRepairRepairsBeforeItDrains(t *testing.T) {
	w, cluster := withDeadProcess(3)
	w.groups["g2"].Problems = []Problem{{Kind: health.Silent, Member: "n0"}}
	goal := w.goal(3)
	goal.Dead, goal.States["n1"] = []raft.PeerID{"n0"}, notice.Drained
	var order []string
	for _, s := range cluster().Repair(goal).Steps {
		order = append(order, fmt.Sprint(s.Kind, " ", s.Group, " ", s.From))
	}
	require.Equal(t, []string{"move g2 n0", "move g0 n1", "move g1 n1"}, order)
}

func TestRepairRefillsBeforeItRebalances(t *testing.T) {
	w, _ := withDeadProcess(9)
	delete(w.data, replica{"g4", "n1"})
	require.Equal(t, []Step{{Kind: StepStart, Group: "g4", To: "n1"}},
		w.cluster().Repair(w.goal(3)).Steps)
}

func TestRepairLeavesOtherGroupsAlone(t *testing.T) {
	w, _ := withDeadProcess(9)
	w.data[replica{"g0", "n5"}] = true
	require.Empty(t, w.cluster().Repair(Goal{Even: true}).Steps)
}

func TestRepairIgnoresWhatNoticesSayAboutProcesses(t *testing.T) {
	w, _ := withDeadProcess(1)
	c := w.cluster()
	c.Heed(notice.Board{}.Merge(notice.Board{Processes: []notice.Process{
		{ID: "n1", State: notice.Drained}, {ID: "n2", State: notice.Retired},
	}}))
	require.Empty(t, c.Repair(w.goal(3)).Steps)
}

// Replicas fail at random, and some processes keep replicas from before a recovery.
func TestRepairKeepsWorkingVotersAndReplicasOfSplitGroups(t *testing.T) {
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		goal, kept := w.goal(3), map[replica]bool{}
		for _, id := range slices.Sorted(maps.Keys(w.groups)) {
			g, other := w.groups[id], w.processes[r.IntN(len(w.processes))].ID
			g.Recovery = "7-7"
			if !g.Has(other) {
				w.data[replica{id, other}], kept[replica{id, other}] = true, true
			}
			if m := g.Members[r.IntN(3)]; m.ID != g.Leader && r.IntN(2) == 0 {
				g.Problems = []Problem{{Kind: health.Silent, Member: m.ID}}
			}
		}
		c := w.cluster()
		for id, p := range c {
			for i := range p.Groups {
				if view := &p.Groups[i]; kept[replica{view.ID, id}] {
					*view = Group{ID: view.ID, Recovery: noRecovery}
				} else if view.Down(id) {
					view.Problems = []Problem{{Kind: health.Failed, Member: id}}
				}
			}
		}
		goal.Unusable = map[Voter]bool{}
		for _, v := range c.Unusable() {
			goal.Unusable[v] = true
		}
		replaced := map[Voter]bool{}
		for _, s := range c.Repair(goal).Steps {
			require.False(t, kept[replica{s.Group, s.From}] || kept[replica{s.Group, s.To}], s)
			if s.Kind == StepRemove || (s.Kind == StepMove && len(goal.Unusable) > 0) {
				require.True(t, w.groups[s.Group].Down(s.From), s)
				replaced[Voter{s.Group, s.From}] = true
			}
		}
		require.Equal(t, goal.Unusable, replaced)
	})
}

func TestRepairKeepsLeadersOffAProcess(t *testing.T) {
	for _, even := range []bool{false, true} {
		w := newWorld(rand.New(rand.NewPCG(1, 0)), 3, 3, 6) // n2 leads all
		goal := w.goal(3)
		goal.Even, goal.NoLeaders = even, []raft.PeerID{"n2"}
		w.run(t, w.cluster().Repair(goal).Steps)
		for _, g := range w.groups {
			require.NotEqual(t, raft.PeerID("n2"), g.Leader)
		}
		require.Empty(t, w.cluster().Repair(goal).Steps)

		goal.NoLeaders = []raft.PeerID{"n0", "n1", "n2"}
		goal.Even = false
		require.Empty(t, w.cluster().Repair(goal).Steps, "somebody has to lead")
	}
}

func TestRepairDoesNotSpreadAGroupThatMayCauseCrashes(t *testing.T) {
	w, _ := withDeadProcess(1)
	goal := w.goal(3)
	goal.Crashing = []raft.PeerID{"n0", "n3"}
	steps := w.cluster().Repair(goal).Steps
	require.Len(t, steps, 1)
	require.Equal(t, raft.PeerID("n0"), steps[0].From)
	require.NotContains(t, goal.Crashing, steps[0].To)

	goal.Crashing = []raft.PeerID{"n0", "n1"}
	plan := w.cluster().Repair(goal)
	require.Empty(t, plan.Steps)
	require.Equal(t, []Skip{{"g0", errCrashesMost.Error()}}, plan.Skipped)
}

func TestDrainedLeaderHandsOverBesideAnUnusableVoter(t *testing.T) {
	silent := Problem{Kind: health.Silent, Member: "n0"}
	transfer := []Step{{Kind: StepTransfer, Group: "g0", From: "n2", To: "n1"}}
	for _, tt := range []struct {
		problems []Problem
		want     []Step
	}{
		{[]Problem{silent}, transfer},
		{[]Problem{{Kind: health.DiskFull, Member: "n0"}}, transfer},
		{[]Problem{silent, {Kind: health.Behind, Member: "n1"}}, nil},
		{[]Problem{silent, {Kind: health.DiskFull, Member: "n2"}}, nil},
		{[]Problem{silent, {Kind: health.Diverged}}, nil},
	} {
		for _, dead := range [][]raft.PeerID{nil, {"n0"}} {
			w := newWorld(rand.New(rand.NewPCG(1, 0)), 3, 3, 1)
			g, goal := w.groups["g0"], w.goal(3)
			g.Leader, g.Problems = "n2", tt.problems
			goal.Dead, goal.States["n2"] = dead, notice.Drained
			plan := w.cluster().Repair(goal)
			require.Equal(t, tt.want, plan.Steps, tt.problems)
			require.Len(t, plan.Skipped, 1)

			g.Leader = "n1"
			require.Empty(t, w.cluster().Repair(goal).Steps)
		}
	}
}

func TestRepairAcceptsALaggingTargetOnlyIfAVoterIsMissing(t *testing.T) {
	for _, c := range []struct {
		voters                   int
		from                     raft.PeerID
		sourceProblem, targetHas string
		accepted                 bool
	}{
		{3, "n0", health.Silent, health.Behind, true},
		{3, "n0", health.Failed, health.Behind, true},
		{3, "n0", health.Silent, health.Stalled, false},
		{3, "n0", health.Behind, health.Behind, false},
		{2, "", "", health.Behind, true},
		{3, "", "", health.Behind, false},
	} {
		g := Group{
			Members:  []Member{{ID: "n0"}, {ID: "n1"}, {ID: "n2"}}[:c.voters],
			Problems: []Problem{{Member: "new", Kind: c.targetHas}},
		}
		g.Members = append(g.Members, Member{ID: "new", Learner: true, Priority: IncomingPriority})
		if c.from != "" {
			g.Problems = append(g.Problems, Problem{Member: c.from, Kind: c.sourceProblem})
		}
		require.Equal(t, c.accepted, g.CheckRepairTarget(c.from, "new") == nil, "%+v", c)
	}
}

func TestRepairReplacesADeadVoterBesideAnUnusableOne(t *testing.T) {
	for _, kind := range []string{health.Stalled, health.DiskFull} {
		for dead, other := range map[raft.PeerID]raft.PeerID{"n0": "n1", "n1": "n0"} {
			w := newWorld(rand.New(rand.NewPCG(1, 0)), 4, 3, 1)
			w.groups["g0"].Problems = []Problem{{Kind: health.Silent, Member: dead}, {Kind: kind, Member: other}}
			c, goal := w.cluster(), w.goal(3)
			delete(c, dead)
			goal.Dead, goal.Unusable = []raft.PeerID{dead}, map[Voter]bool{{"g0", dead}: true, {"g0", other}: true}
			require.Equal(t, []Step{{Kind: StepMove, Group: "g0", From: dead, To: "n3", AnyTo: true}}, c.Repair(goal).Steps)

			delete(c, "n3")
			require.Contains(t, c.Repair(goal).Skipped[0].Reason, "Add a process", "the plan names the true obstacle")
		}
	}
}

func TestRepairTriesTheNextMemberThatShouldLeave(t *testing.T) {
	t.Run("no process can replace the first of two dead voters", func(t *testing.T) {
		w := newWorld(rand.New(rand.NewPCG(1, 0)), 5, 3, 1)
		for _, id := range []raft.PeerID{"n3", "n4"} {
			w.groups["g0"].Members, w.data[replica{"g0", id}] = append(w.groups["g0"].Members, Member{ID: id}), true
		}
		slices.SortFunc(w.groups["g0"].Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
		w.groups["g0"].Problems = []Problem{{Kind: health.Silent, Member: "n0"}, {Kind: health.Silent, Member: "n1"}}
		c, goal := w.cluster(), w.goal(5)
		delete(c, "n0")
		c["n1"].Groups[0].Problems = []Problem{{Kind: health.Failed, Member: "n1"}}
		goal.Unusable = map[Voter]bool{{"g0", "n0"}: true, {"g0", "n1"}: true}
		require.Equal(t, []Step{
			{Kind: StepRemove, Group: "g0", From: "n1"}, {Kind: StepAdd, Group: "g0", To: "n1", Voters: 5, AnyTo: true},
		}, c.Repair(goal).Steps)
	})
	t.Run("only the second of two full voters is drained", func(t *testing.T) {
		w := newWorld(rand.New(rand.NewPCG(1, 0)), 4, 3, 1)
		w.groups["g0"].Problems = []Problem{
			{Kind: health.DiskFull, Member: "n0"}, {Kind: health.DiskFull, Member: "n1"}, {Kind: health.Blocked},
		}
		goal := w.goal(3)
		goal.Unusable, goal.States["n1"] = map[Voter]bool{{"g0", "n0"}: true, {"g0", "n1"}: true}, notice.Drained
		require.Equal(t, []Step{{Kind: StepMove, Group: "g0", From: "n1", To: "n3", AnyTo: true}}, w.cluster().Repair(goal).Steps)
	})
}
