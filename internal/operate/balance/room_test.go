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
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

const mib = 1 << 20

// diskWorld is a world whose groups have sizes, and in which some processes keep their states on disk.
type diskWorld struct {
	*world
	// capacity has the processes on disk.
	capacity map[raft.PeerID]int64
	// dead does not answer, and old runs a release that reports no sizes.
	dead, old raft.PeerID
}

func newDiskWorld(r *rand.Rand) *diskWorld {
	used := 3 + r.IntN(3)
	w := &diskWorld{world: newWorld(r, used+1+r.IntN(3), used, 1+r.IntN(12)), capacity: map[raft.PeerID]int64{}}
	for _, id := range slices.Sorted(maps.Keys(w.groups)) {
		w.groups[id].Bytes = mib << r.IntN(11)
	}
	for i, p := range w.processes {
		if r.IntN(5) == 0 {
			w.old = p.ID
			continue
		}
		replicas, states, _ := w.use(p.ID)
		w.capacity[p.ID] = states + r.Int64N(500*mib<<r.IntN(5))
		w.processes[i].MaxGroups = max(1, replicas-1+r.IntN(10))
	}
	return w
}

func (w *diskWorld) use(id raft.PeerID) (replicas int, states, largest int64) {
	for _, g := range w.groups {
		if w.data[replica{g.ID, id}] {
			replicas, states, largest = replicas+1, states+g.Bytes, max(largest, g.Bytes)
		}
	}
	return replicas, states, largest
}

func (w *diskWorld) cluster() Cluster {
	c := w.world.cluster()
	for id, p := range c {
		if capacity, isOnDisk := w.capacity[id]; isOnDisk {
			_, states, largest := w.use(id)
			p.Disk = &room.Disk{Free: capacity - states, States: states, Largest: largest}
		}
		for i := range p.Groups {
			g := &p.Groups[i]
			if id == w.old {
				g.Bytes = 0
			}
			if g.Has(w.dead) {
				g.Problems = []Problem{{Kind: health.Silent, Member: w.dead}}
			}
		}
	}
	delete(c, w.dead)
	return c
}

// fits is the manual's rule, for groups that arrive at the same time. Balancing must leave more room.
func (w *diskWorld) fits(id raft.PeerID, isBalancing bool, arriving ...*Group) bool {
	capacity, isOnDisk := w.capacity[id]
	replicas, states, largest := w.use(id)
	free := capacity - states
	for _, g := range arriving {
		replicas, free, states, largest = replicas+1, free-2*g.Bytes, states+g.Bytes, max(largest, g.Bytes)
	}
	spare := largest
	if isBalancing {
		spare = states * 5 / 2
	}
	at := slices.IndexFunc(w.processes, func(p Process) bool { return p.ID == id })
	return !isOnDisk || (free >= 256*mib+spare && replicas <= w.processes[at].MaxGroups)
}

// check requires that all steps fit if they run at once. Moves off any process but leaving are for the balance.
func (w *diskWorld) check(t *testing.T, steps []Step, leaving ...raft.PeerID) {
	all, optional := map[raft.PeerID][]*Group{}, map[raft.PeerID][]*Group{}
	for _, s := range steps {
		if s.Kind == StepMove || s.Kind == StepAdd || s.Kind == StepStart {
			all[s.To] = append(all[s.To], w.groups[s.Group])
			require.True(t, w.fits(s.To, false, all[s.To]...), "no room for %v", s)
		}
		if s.Kind == StepMove && !slices.Contains(leaving, s.From) {
			optional[s.To] = append(optional[s.To], w.groups[s.Group])
			require.True(t, w.fits(s.To, true, optional[s.To]...), "no margin for %v", s)
		}
	}
}

// settle repairs until nothing moves, interrupting some plans, and returns the last plan.
func (w *diskWorld) settle(t *testing.T, r *rand.Rand, goal Goal) Plan {
	for round := 0; ; round++ {
		plan := w.cluster().Repair(goal)
		if len(plan.Steps) == 0 {
			return plan
		}
		require.Less(t, round, 50, "the replicas keep moving: %v", plan.Steps)
		w.check(t, plan.Steps, append(slices.Collect(maps.Keys(goal.States)), w.dead)...)
		w.run(t, plan.Steps[:min(len(plan.Steps), 1+r.IntN(20))])
	}
}

func TestRoomUnderFaults(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(150) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test ./internal/operate/balance -run '%s$'", t.Name())
				}
			})
			r := rand.New(rand.NewPCG(seed, 0))
			w := newDiskWorld(r)
			goal := w.goal(3)
			// The process n0 leads no group. needsRoom reports whether a group still needs a new replica, and where.
			var needsRoom func(g *Group, on raft.PeerID) bool
			leavesN0 := func(g *Group, on raft.PeerID) bool { return g.Has("n0") && !g.Has(on) }
			switch seed % 4 {
			case 0:
				w.dead, goal.Dead, needsRoom = "n0", []raft.PeerID{"n0"}, leavesN0
			case 1:
				goal.States["n0"], needsRoom = notice.Drained, leavesN0
			case 2:
				maps.DeleteFunc(w.data, func(r replica, _ bool) bool { return r.on == "n0" })
				needsRoom = func(g *Group, on raft.PeerID) bool { return g.Has(on) && !w.data[replica{g.ID, on}] }
			case 3:
				goal = w.goal(4)
				needsRoom = func(g *Group, on raft.PeerID) bool { return len(g.Members) < 4 && !g.Has(on) }
				for i := range w.processes {
					w.processes[i].Zone = fmt.Sprint(r.IntN(4))
				}
			}
			w.check(t, w.cluster().Rebalance(true).Steps)
			w.check(t, w.cluster().Drain("n1", notice.Drained).Steps[1:], "n1")
			w.check(t, w.cluster().Replicate(5).Steps)

			skipped := w.settle(t, r, goal).Skipped
			for _, g := range w.groups {
				for _, p := range filter(w.processes, func(p Process) bool { return needsRoom(g, p.ID) }) {
					require.False(t, w.fits(p.ID, false, g), "%s waits, although %s has room", g.ID, p.ID)
					at := slices.IndexFunc(skipped, func(s Skip) bool { return s.Group == g.ID })
					require.NotEqual(t, -1, at, "%s waits without a reason", g.ID)
					require.Regexp(t, "enlarge it by|the limit of replicas", skipped[at].Reason)
				}
			}

			for i, p := range w.processes {
				if _, isOnDisk := w.capacity[p.ID]; isOnDisk {
					w.capacity[p.ID], w.processes[i].MaxGroups = 1<<40, 512
				}
			}
			require.Empty(t, w.settle(t, r, goal).Skipped)
		})
	}
}

// withOneSpareDisk returns groups of 100 MiB on n0, n1 and n2. The empty process n3 has room for exactly one of them.
func withOneSpareDisk(groups int) *diskWorld {
	w := &diskWorld{world: newWorld(rand.New(rand.NewPCG(0, 0)), 4, 3, groups), capacity: map[raft.PeerID]int64{"n3": 556 * mib}}
	for _, g := range w.groups {
		g.Bytes = 100 * mib
	}
	return w
}

func TestRepairGetsRoomBeforeADrain(t *testing.T) {
	w := withOneSpareDisk(2)
	w.groups["g1"].Problems = []Problem{{Kind: health.Silent, Member: "n0"}}
	goal := w.goal(3)
	goal.Dead, goal.States["n1"] = []raft.PeerID{"n0"}, notice.Drained
	plan := w.cluster().Repair(goal)
	require.Equal(t, []Step{{Kind: StepMove, Group: "g1", From: "n0", To: "n3", AnyTo: true}}, plan.Steps)
	require.Equal(t, []Skip{{"g0", "no process can take the replica (n3: its disk has no room for a new replica of " +
		"100.0 MiB: enlarge it by at least 200.0 MiB). Add a process, or enlarge a disk"}}, plan.Skipped)
}

func TestManualMoveAndSubstituteNeedRoom(t *testing.T) {
	w := withOneSpareDisk(1)
	w.dead = "n0"
	for _, want := range []error{nil, raft.ErrDiskFull} {
		_, err := w.cluster().Move("g0", "n0", "n3")
		require.ErrorIs(t, err, want)
		_, found := w.cluster().Substitute(w.groups["g0"], "n0", nil, nil)
		require.Equal(t, want == nil, found)
		w.capacity["n3"]--
	}
}

func TestUnfinishedMoveIsNotCountedTwice(t *testing.T) {
	w := withOneSpareDisk(1)
	g := w.groups["g0"]
	g.Members, w.data[replica{"g0", "n3"}] = append(g.Members, Member{ID: "n3", Learner: true, Priority: IncomingPriority}), true
	require.Equal(t, StepMove, w.cluster().Drain("n0", notice.Drained).Steps[1].Kind)
}

func TestFailedReplicaIsKeptWhileItCannotBeRebuilt(t *testing.T) {
	w := withOneSpareDisk(1)
	w.capacity["n0"], w.capacity["n3"] = 200*mib, 0
	w.groups["g0"].Problems = []Problem{{Kind: health.Silent, Member: "n0"}, {Kind: health.Failed, Member: "n0"}}
	goal := w.goal(3)
	goal.Unusable = map[Voter]bool{{"g0", "n0"}: true}
	plan := w.cluster().Repair(goal)
	require.Empty(t, plan.Steps)
	require.Contains(t, plan.Skipped[0].Reason, "the replica on n0 can't be rebuilt there (its disk has no room")

	w.capacity["n0"] = 1 << 30
	require.Equal(t, StepRemove, w.cluster().Repair(goal).Steps[0].Kind)
}
