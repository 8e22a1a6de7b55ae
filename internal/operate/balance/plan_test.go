package balance

import (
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

// world is the truth that processes report on, and that steps change.
type world struct {
	processes []Process
	groups    map[raft.GroupID]*Group
	data      map[replica]bool
}

type replica struct {
	group raft.GroupID
	on    raft.PeerID
}

// newWorld puts groups of three on the first used processes.
func newWorld(r *rand.Rand, processes, used, groups int) *world {
	w := &world{groups: map[raft.GroupID]*Group{}, data: map[replica]bool{}}
	for i := range processes {
		w.processes = append(w.processes, Process{ID: raft.PeerID(fmt.Sprint("n", i)), Managed: true})
	}
	for i := range groups {
		g := &Group{ID: raft.GroupID(fmt.Sprint("g", i))}
		for _, at := range r.Perm(used)[:3] {
			id := w.processes[at].ID
			g.Members, g.Leader = append(g.Members, Member{ID: id}), max(g.Leader, id)
			w.data[replica{g.ID, id}] = true
		}
		w.groups[g.ID] = g
	}
	return w
}

// complicate adds zones, priorities, learners, problems, and what interrupted moves leave.
func (w *world) complicate(r *rand.Rand) {
	for i := range w.processes {
		w.processes[i].Zone, w.processes[i].Managed = fmt.Sprint(r.IntN(4)), r.IntN(10) > 0
	}
	for _, id := range slices.Sorted(maps.Keys(w.groups)) {
		g, other := w.groups[id], w.processes[r.IntN(len(w.processes))].ID
		switch n := r.IntN(10); {
		case n == 0:
			g.Problems = []Problem{{Kind: health.Blocked}}
		case n == 1:
			g.Members[0].Priority, g.Leader = 5, g.Members[0].ID
		case n == 2 && other != g.Leader:
			delete(w.data, replica{id, other})
		case n == 3:
			w.data[replica{id, other}] = true
		case n < 6 && !g.Has(other):
			g.Members = append(g.Members,
				Member{ID: other, Learner: true, Priority: n % 2 * IncomingPriority})
		}
	}
}

func (w *world) cluster() Cluster {
	c := Cluster{}
	for _, p := range w.processes {
		c[p.ID] = &p
	}
	for r := range w.data { // in random order
		c[r.on].Groups = append(c[r.on].Groups, *w.groups[r.group])
	}
	return c
}

// worstZone returns the most voters that the loss of a zone costs.
func (w *world) worstZone(g *Group) (most int) {
	count := map[string]int{}
	for _, p := range w.processes {
		if m, ok := g.Member(p.ID); ok && !m.Learner {
			count[p.Zone]++
			most = max(most, count[p.Zone])
		}
	}
	return most
}

// run carries steps out, and checks that each is possible and does no harm.
func (w *world) run(t *testing.T, steps []Step) {
	for _, s := range steps {
		if s.Kind == StepDrain {
			continue
		}
		if s.Kind == StepConfirm {
			require.Empty(t, w.cluster().Remaining(s.From))
			continue
		}
		g := w.groups[s.Group]
		remove := func(id raft.PeerID) {
			g.Members = filter(g.Members, func(m Member) bool { return m.ID != id })
			delete(w.data, replica{g.ID, id})
		}
		from, member := g.Member(s.From)
		to, _ := g.Member(s.To)
		switch s.Kind {
		case StepMove:
			require.True(t, g.Has(s.From) && !g.Has(s.To) && len(g.Problems) == 0, s)
			require.Contains(t, []raft.PeerID{"", s.To}, g.Incoming(), s)
			before := w.worstZone(g)
			remove(s.From)
			remove(s.To)
			from.ID = s.To
			g.Members, w.data[replica{g.ID, s.To}] = append(g.Members, from), true
			require.LessOrEqual(t, w.worstZone(g), before, s)
			if g.Leader == s.From {
				g.Leader = s.To
			}
		case StepAdd:
			require.True(t, !g.Has(s.To) && len(g.Problems) == 0, s)
			require.Contains(t, []raft.PeerID{"", s.To}, g.Incoming(), s)
			remove(s.To)
			g.Members, w.data[replica{g.ID, s.To}] = append(g.Members, Member{ID: s.To}), true
		case StepTransfer:
			require.True(t, g.Has(s.To) && !to.Learner && len(g.Problems) == 0, s)
			for _, m := range g.Members {
				require.True(t, m.Learner || m.Priority <= to.Priority, s)
			}
			require.True(t, w.data[replica{g.ID, s.To}], s)
			g.Leader = s.To
		case StepStart:
			require.True(t, g.Has(s.To), s)
			w.data[replica{g.ID, s.To}] = true
		case StepCancel:
			require.True(t, to.Incoming(), s)
			remove(s.To)
		case StepDelete:
			require.False(t, member, s)
			remove(s.From)
		}
	}
}

func forSeeds(t *testing.T, test func(*testing.T, *rand.Rand, *world)) {
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			used := 3 + r.IntN(4)
			test(t, r, newWorld(r, used+r.IntN(4), used, r.IntN(40)))
		})
	}
}

func requireEven(t *testing.T, plan Plan) {
	for _, a := range plan.Loads {
		for _, b := range plan.Loads {
			require.LessOrEqual(t, a.ReplicasAfter-b.ReplicasAfter, 1)
			require.LessOrEqual(t, a.LeadersAfter-b.LeadersAfter, 1)
		}
	}
}

func TestRebalanceIsEvenAndCopiesNoMoreThanNeeded(t *testing.T) {
	forSeeds(t, func(t *testing.T, _ *rand.Rand, w *world) {
		plan := w.cluster().Rebalance(true)
		requireEven(t, plan)
		w.run(t, plan.Steps)
		gained := 0
		for i, now := range w.cluster().Rebalance(true).Loads {
			l := plan.Loads[i]
			require.Equal(t, [2]int{l.ReplicasAfter, l.LeadersAfter}, [2]int{now.Replicas, now.Leaders})
			gained += max(l.ReplicasAfter-l.Replicas, 0)
		}
		require.Len(t, filter(plan.Steps, func(s Step) bool { return s.Kind == StepMove }), gained)
	})
}

func TestInterruptedRebalanceConverges(t *testing.T) {
	slow.Test(t)
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		w.complicate(r)
		plan := w.cluster().Rebalance(true)
		require.Equal(t, plan, w.cluster().Rebalance(true), "two operators make the same plan")
		w.run(t, plan.Steps[:r.IntN(len(plan.Steps)+1)])
		w.run(t, w.cluster().Rebalance(true).Steps)
		w.run(t, w.cluster().Rebalance(true).Steps) // for the groups that had to be repaired first
		require.Empty(t, w.cluster().Rebalance(true).Steps)
		for _, g := range w.groups {
			require.Empty(t, g.Incoming())
			for _, p := range w.processes {
				require.True(t, !p.Managed || g.Has(p.ID) == w.data[replica{g.ID, p.ID}])
			}
		}
	})
}

func TestDrainLeavesOnlyReplicasThatItReportsAsSkipped(t *testing.T) {
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		w.complicate(r)
		w.processes[2].Managed = true
		replicas := r.IntN(2) == 0
		plan := w.cluster().DrainLeaders("n2")
		if replicas {
			plan = w.cluster().Drain("n2", notice.Drained)
		}
		w.run(t, plan.Steps)
		for id, g := range w.groups {
			_, member := g.Member("n2")
			left := g.Leader == "n2" || (replicas && (member || w.data[replica{id, "n2"}]))
			named := slices.ContainsFunc(plan.Skipped, func(s Skip) bool { return s.Group == id })
			require.Equal(t, left, named, id)
		}
	})
}

func TestReplicateReachesItsNumberOrSaysWhy(t *testing.T) {
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		w.complicate(r)
		plan := w.cluster().Replicate(5)
		w.run(t, plan.Steps)
		for id, g := range w.groups {
			named := slices.ContainsFunc(plan.Skipped, func(s Skip) bool { return s.Group == id })
			require.Equal(t, len(g.Voters()) != 5, named, id)
		}
	})
}

func TestOnlyTheMemberThatIsDownMayMove(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(0, 0)), 4, 3, 1)
	w.groups["g0"].Problems = []Problem{{Member: "n0", Kind: health.Silent, Text: "is silent"}}
	_, err := w.cluster().Move("g0", "n1", "n3")
	require.EqualError(t, err, "the group is unhealthy: n0: is silent")
	plan, err := w.cluster().Move("g0", "n0", "n3")
	require.NoError(t, err)
	require.Equal(t, []Step{{Kind: StepMove, Group: "g0", From: "n0", To: "n3"}}, plan.Steps)
}

func TestRebalanceSpreadsVotersOverAllZones(t *testing.T) {
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		zones := map[string]bool{}
		for i := range w.processes {
			w.processes[i].Zone = fmt.Sprint(r.IntN(4))
			zones[w.processes[i].Zone] = true
		}
		w.run(t, w.cluster().Rebalance(true).Steps)
		for _, g := range w.groups {
			require.Equal(t, max(4-len(zones), 1), w.worstZone(g), g)
		}
		require.Empty(t, w.cluster().Rebalance(true).Steps)
	})
}

func TestNoVoterMovesWhileAZoneIsUnknown(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(0, 0)), 5, 3, 1)
	for i, zone := range []string{"x", "y", "z", "x", "y"} {
		w.processes[i].Zone = zone
	}
	withoutN0 := func() Cluster { c := w.cluster(); delete(c, "n0"); return c }
	_, err := withoutN0().Move("g0", "n1", "n3")
	require.ErrorIs(t, err, errNoZone)
	require.Contains(t, withoutN0().Replicate(4).Skipped[0].Reason, "name the addresses")
	_, err = withoutN0().Move("g0", "n1", "n4")
	require.NoError(t, err, "it stays in its zone")

	w.groups["g0"].Problems = []Problem{{Member: "n1", Kind: health.Silent, Text: "is silent"}}
	_, err = withoutN0().Move("g0", "n1", "n3")
	require.NoError(t, err, "a voter that works is better than one that is down")
}

func TestPlanFillsNoProcessBeyondItsLimit(t *testing.T) {
	forSeeds(t, func(t *testing.T, r *rand.Rand, w *world) {
		small := &w.processes[len(w.processes)-1]
		small.MaxGroups = len(w.cluster()[small.ID].Groups) + 1 + r.IntN(2)
		w.run(t, w.cluster().Drain("n0", notice.Drained).Steps)
		require.LessOrEqual(t, len(w.cluster()[small.ID].Groups), small.MaxGroups)
		w.run(t, w.cluster().Rebalance(true).Steps)
		require.LessOrEqual(t, len(w.cluster()[small.ID].Groups), small.MaxGroups)
	})
}

func TestAddressThatWorksIsKept(t *testing.T) {
	w := newWorld(rand.New(rand.NewPCG(0, 0)), 3, 3, 2)
	w.processes[0].Addr = "behind-a-proxy:1"
	readdressed := func() []Step {
		plan := w.cluster().Rebalance(true)
		return filter(plan.Steps, func(s Step) bool { return s.Kind == StepAddress })
	}
	require.Empty(t, readdressed())

	delete(w.data, replica{"g0", "n0"}) // to the leader it looks as if it were down
	w.groups["g0"].Problems = []Problem{{Member: "n0", Kind: health.Silent, Text: "is silent"}}
	require.Empty(t, readdressed())

	w.groups["g1"].Problems = w.groups["g0"].Problems
	require.Len(t, readdressed(), 2)
}

func BenchmarkRebalance(b *testing.B) {
	c := newWorld(rand.New(rand.NewPCG(0, 0)), 100, 90, 100_000).cluster()
	for b.Loop() {
		c.Rebalance(true)
	}
}
