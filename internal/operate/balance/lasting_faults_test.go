package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// faultyGroup is one group whose followers have had their faults for longer than DeadAfter, beside two empty processes.
type faultyGroup struct {
	cluster             Cluster
	goal                Goal
	dead, full, drained []raft.PeerID
	// rejectsCommands is true if too few voters store entries.
	rejectsCommands bool
	// leaderHangs is drawn only for a group that rejects commands.
	leaderHangs bool
}

func drawFaultyGroup(r *rand.Rand) faultyGroup {
	voters := 3 + 2*r.IntN(2)
	g := Group{ID: "g", Leader: "n0"}
	f := faultyGroup{cluster: Cluster{}, goal: Goal{
		Voters: map[raft.GroupID]int{"g": voters}, States: map[raft.PeerID]notice.State{}, Unusable: map[Voter]bool{},
		GivenUp: map[raft.GroupID]raft.PeerID{"g": []raft.PeerID{"", "x", "y"}[r.IntN(3)]},
	}}
	for _, i := range r.Perm(voters) {
		id := raft.PeerID(fmt.Sprint("n", i))
		g.Members = append(g.Members, Member{ID: id})
		if r.IntN(4) == 0 {
			f.drained, f.goal.States[id] = append(f.drained, id), notice.Drained
		}
		kind := []string{"", health.Silent, health.Stalled, health.DiskFull}[r.IntN(4)]
		if kind == "" || id == g.Leader || (kind == health.Silent && len(f.dead) == voters/2) {
			continue
		}
		g.Problems, f.goal.Unusable[Voter{"g", id}] = append(g.Problems, Problem{Member: id, Kind: kind}), true
		if kind == health.Silent {
			f.dead = append(f.dead, id)
		} else if kind == health.DiskFull {
			f.full = append(f.full, id)
		}
	}
	f.goal.Dead, f.rejectsCommands = f.dead, len(f.dead)+len(f.full) > voters/2
	if f.rejectsCommands {
		g.Problems = append(g.Problems, Problem{Kind: health.Blocked})
		f.leaderHangs = r.IntN(2) == 0
	}
	if f.leaderHangs {
		g.Problems = append(g.Problems, Problem{Member: g.Leader, Kind: health.Stalled})
	}
	for _, m := range g.Members {
		if !slices.Contains(f.dead, m.ID) {
			view := g
			if m.ID != g.Leader {
				view.Problems = nil
			}
			f.cluster[m.ID] = &Process{ID: m.ID, Managed: true, Groups: []Group{view}}
		}
	}
	f.cluster["x"], f.cluster["y"] = &Process{ID: "x", Managed: true}, &Process{ID: "y", Managed: true}
	return f
}

func TestRepairUnderLastingFaults(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := drawFaultyGroup(rand.New(rand.NewPCG(seed, 0)))
			plan := f.cluster.Repair(f.goal)
			moves := filter(plan.Steps, func(s Step) bool { return s.Kind == StepMove })
			story := fmt.Sprintf("%+v\nhas the plan %+v\nreplay: go test ./internal/operate/balance -run '%s$'", f.cluster["n0"].Groups, plan, t.Name())
			hangs := f.leaderHangs || len(f.goal.Unusable) > len(f.dead)+len(f.full)
			switch {
			case f.rejectsCommands && len(f.drained) == 0 && (len(f.dead) == 0 || f.leaderHangs):
				require.Empty(t, moves, "only an operator moves a running replica off a full disk, or a group that may hang: %s", story)
			case len(f.dead) > 0:
				require.Len(t, moves, 1, "a dead voter is replaced: %s", story)
				require.Contains(t, f.dead, moves[0].From, "a dead voter goes first: %s", story)
			case f.rejectsCommands && !hangs:
				require.Len(t, moves, 1, "a drain moves a group off full disks: %s", story)
				require.Contains(t, f.drained, moves[0].From, story)
			}
			for _, s := range moves {
				require.NotEqual(t, f.goal.GivenUp["g"], s.To, "another process could take the replica: %s", story)
			}
		})
	}
}
