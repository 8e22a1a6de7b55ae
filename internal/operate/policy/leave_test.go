package policy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// Any members leave at once, while others fail and return. The group keeps three voters throughout,
// and in the end the leavers are out, as far as others can take their votes.
func TestMembersLeaveWithoutWeakeningTheGroup(t *testing.T) {
	p := Policy{Voters: 3, StableAfter: time.Minute, UnfitAfter: time.Minute}
	votes := func(m Member) bool { return m.Voter }
	leaves := func(m Member) bool { return m.Leaving }
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		g := group("A,east B,west C d,east e,west f g")
		g.Members = g.Members[:3+seed%5]
		for i := range g.Members {
			g.Members[i].Leaving = random.IntN(2) == 0
		}
		stay := len(g.Members) - len(filter(g.Members, leaves))
		for round := range 30 {
			for i := range g.Members {
				m := &g.Members[i]
				m.HealthyFor, m.AilingFor = time.Hour, 0
				if round < 15 && random.IntN(3) == 0 {
					m.HealthyFor, m.AilingFor = 0, time.Duration(1+random.IntN(120))*time.Second
				}
			}
			before, s := spare(filter(g.Members, votes)), p.Plan(g)
			removed := func(m Member) bool { return slices.Contains(s.Remove, m.Peer) }
			g.Members = slices.DeleteFunc(g.Members, removed)
			for i, m := range g.Members {
				in := func(list []raft.Peer) bool { return slices.Contains(list, m.Peer) }
				require.False(t, m.Leaving && in(s.Promote), "seed %d: %v", seed, s)
				g.Members[i].Voter = in(s.Promote) || (m.Voter && !in(s.Demote))
			}
			require.Len(t, filter(g.Members, votes), 3, "seed %d: %v", seed, s)
			require.GreaterOrEqual(t, spare(filter(g.Members, votes)), before, "seed %d: %v", seed, s)
		}
		require.Len(t, g.Members, max(stay, 3), "seed %d", seed)
		require.Len(t, filter(g.Members, leaves), max(3-stay, 0), "seed %d", seed)
	}
}
