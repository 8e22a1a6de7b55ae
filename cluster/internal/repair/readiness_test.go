package repair

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// fleet is the truth about a cluster. A voter is Lacking, Broken or Working.
type fleet struct {
	ids    []raft.PeerID
	down   raft.PeerID
	voters map[raft.GroupID][]raft.PeerID
	state  map[raft.GroupID][]Condition
}

func newFleet(r *rand.Rand) *fleet {
	f := &fleet{voters: map[raft.GroupID][]raft.PeerID{}, state: map[raft.GroupID][]Condition{}}
	for i := range 3 + r.IntN(4) {
		f.ids = append(f.ids, raft.PeerID(fmt.Sprint("n", i)))
	}
	if r.IntN(2) == 0 {
		f.down = f.ids[0]
	}
	for i := range 1 + r.IntN(3) {
		g, everywhere := raft.GroupID(fmt.Sprint("g", i)), r.IntN(4) == 0
		for _, at := range r.Perm(len(f.ids))[:3] {
			c := []Condition{Lacking, Broken, Working, Working, Working, Working}[r.IntN(6)]
			if everywhere {
				c = Broken
			}
			f.voters[g], f.state[g] = append(f.voters[g], f.ids[at]), append(f.state[g], c)
		}
	}
	return f
}

func (f *fleet) leader(g raft.GroupID) raft.PeerID {
	var working []raft.PeerID
	for i, id := range f.voters[g] {
		if id != f.down && f.state[g][i] == Working {
			working = append(working, id)
		}
	}
	if len(working) < 2 {
		return ""
	}
	return working[0]
}

// seenBy returns what a process knows, and is told.
func (f *fleet) seenBy(self raft.PeerID) (Own, Answers) {
	own := Own{Directory: Replica{Condition: Working}, Groups: map[raft.GroupID]Replica{}}
	a := Answers{Reports: balance.Cluster{}, Led: true}
	for _, id := range f.ids {
		if id == f.down {
			a.Silent = append(a.Silent, id)
		} else if id != self {
			a.Reports[id] = &balance.Process{}
		}
	}
	for g, voters := range f.voters {
		own.Groups[g] = Replica{Voters: voters}
		for i, id := range voters {
			c, view := f.state[g][i], balance.Group{ID: g}
			for _, voter := range voters {
				view.Members = append(view.Members, balance.Member{ID: voter})
			}
			if c == Broken {
				view.Problems = []balance.Problem{{Member: id, Kind: health.Failed}}
			} else {
				view.Leader = f.leader(g)
				if view.Leader == "" && c == Working {
					c = Isolated
				}
			}
			if id == self {
				own.Groups[g] = Replica{Condition: c, Leader: view.Leader, Voters: voters}
			} else if id != f.down && c != Lacking {
				a.Reports[id].Groups = append(a.Reports[id].Groups, view)
			}
		}
	}
	return own, a
}

func (f *fleet) ready(r *Readiness, now time.Duration) bool {
	own, a := f.seenBy(r.ID)
	_, err := r.Judge(now, own, a)
	return err == nil
}

func TestReadinessReflectsTheStateOfReplicas(t *testing.T) {
	for seed := range uint64(2000) {
		f := newFleet(rand.New(rand.NewPCG(seed, 0)))
		for _, id := range slices.DeleteFunc(slices.Clone(f.ids),
			func(id raft.PeerID) bool { return id == f.down }) {
			missed, blameless := false, true
			for g, voters := range f.voters {
				if at := slices.Index(voters, id); at >= 0 && f.state[g][at] != Working {
					stored := slices.ContainsFunc(f.state[g], func(c Condition) bool { return c != Lacking })
					missed = missed || f.leader(g) != "" || (f.state[g][at] == Lacking && stored)
					blameless = blameless && slices.Equal(f.state[g], []Condition{Broken, Broken, Broken})
				}
			}
			ready := f.ready(&Readiness{ID: id, Voters: 3}, 0)
			require.False(t, missed && ready, "seed %d: %s is ready in %+v", seed, id, f)
			require.False(t, blameless && !ready, "seed %d: %s is not ready in %+v", seed, id, f)
		}
	}
}

func threeOfFour() *fleet {
	return &fleet{ids: []raft.PeerID{"n1", "n2", "n3", "n4"},
		voters: map[raft.GroupID][]raft.PeerID{"g": {"n1", "n2", "n3"}},
		state:  map[raft.GroupID][]Condition{"g": {Working, Working, Working}}}
}

func TestReadyProcessSendsNoProbesAndStaysReadyWithANewGroup(t *testing.T) {
	f, r := threeOfFour(), &Readiness{ID: "n3", Voters: 3, Patience: 5}
	require.True(t, f.ready(r, 0))
	own, _ := f.seenBy("n3")
	_, ask := r.Doubts(own)
	require.False(t, ask)

	f.voters["new"], f.state["new"] = f.voters["g"], []Condition{Working, Working, Lacking}
	require.True(t, f.ready(r, 10))
	require.False(t, f.ready(r, 15))
}

func TestOnlyANewProcessWaitsForTheVoterOfAnother(t *testing.T) {
	f := threeOfFour()
	f.down = "n3"
	require.True(t, f.ready(&Readiness{ID: "n4", Voters: 3}, 0))
	successor := &Readiness{ID: "n4", Voters: 3, Empty: true}
	require.False(t, f.ready(successor, 0))
	f.voters["g"][2] = "n4"
	require.True(t, f.ready(successor, 1))
}

func TestAProcessIsUnreadyWhileItsReplicaIsRebuiltInPlace(t *testing.T) {
	f, r := threeOfFour(), &Readiness{ID: "n3", Voters: 3, Patience: 5}
	require.True(t, f.ready(r, 0))
	f.state["g"][2] = Broken
	require.False(t, f.ready(r, 1))
	f.voters["g"] = f.voters["g"][:2]
	require.False(t, f.ready(r, 2))
}
