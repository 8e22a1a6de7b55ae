package clusterhealth

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// randomGroup is led by n1. Its other members may be absent, or follow another leader.
func randomGroup(random *rand.Rand) *Group {
	g := &Group{Members: []raft.PeerID{"n1", "n2", "n3"}}
	g.Absent = func(id raft.PeerID) adminjson.Finding { return newFinding(id, KindMissing, "is missing") }
	for _, id := range g.Members {
		row := &adminjson.GroupRow{State: health.OK, Leader: "n1", Term: 2}
		for range random.IntN(6) / 4 * 2 {
			kind := []string{health.Silent, health.Behind}[random.IntN(2)]
			row.Problems = append(row.Problems, newFinding(g.Members[random.IntN(3)], kind, "says %s", id))
		}
		row.Problems = slices.Compact(row.Problems)
		switch chance := random.IntN(8); {
		case id == "n1":
			row.Spare = new(1)
		case chance == 0:
			continue
		case chance == 1:
			row.Term = 1
		}
		g.Replicas = append(g.Replicas, Replica{On: id, GroupRow: row})
	}
	g.Best = g.Replicas[0]
	return g
}

func TestGroupIsOKOnlyIfAllAnswerAgreeAndSeeNoProblem(t *testing.T) {
	states := map[string]bool{}
	for seed := range uint64(500) {
		g := randomGroup(rand.New(rand.NewPCG(seed, 0)))
		state, problems, _ := g.Judge()
		want := health.OK
		for _, r := range g.Replicas {
			if len(r.Problems) > 0 || len(g.Replicas) < 3 {
				want = health.Degraded
			} else if r.Term != 2 {
				want = health.Worse(want, health.Unconfirmed)
			}
			for _, f := range r.Problems {
				told := slices.ContainsFunc(problems,
					func(p adminjson.Finding) bool { return p.Member == f.Member })
				require.True(t, told, "seed %d", seed)
				require.True(t, f.Member != r.On || slices.Contains(problems, f), "seed %d", seed)
			}
		}
		require.Equal(t, want, state, "seed %d", seed)
		require.Equal(t, want == health.OK, len(problems) == 0, "seed %d", seed)
		for i, f := range problems {
			require.False(t, slices.ContainsFunc(problems[:i], func(e adminjson.Finding) bool {
				return e.Member == f.Member && e.Kind == f.Kind
			}), "seed %d says it twice", seed)
		}
		states[state] = true
	}
	require.Len(t, states, 3)
}

func TestProcessIsShownWithTheReplicasThatItLacks(t *testing.T) {
	all := []raft.PeerID{"n1", "n2", "n3"}
	leader := adminjson.GroupRow{Group: "g", State: health.OK, Spare: new(1), Voters: all}
	v := judge(&facts{id: "n1", quorum: true,
		intent: Intent{Processes: []adminjson.ClusterProcess{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}},
			Groups: []adminjson.ClusterGroup{{Name: "acme", Group: "g", Replicas: all}}},
		reports: map[raft.PeerID]*report{"n1": {Groups: []adminjson.GroupRow{leader}}, "n2": {}},
	})
	for i, missing := range []int{0, 1, 0} { // nothing is known of n3
		require.Equal(t, 1, v.Processes[i].Replicas)
		require.Equal(t, missing, v.Processes[i].Missing)
	}
}
