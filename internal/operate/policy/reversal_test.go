package policy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestReversal(t *testing.T) {
	for name, c := range map[string]struct {
		wanted                    int
		votersBefore, after, step string
	}{
		"a demoted witness":                     {3, "A B W", "A B w", "promote w"},
		"a demoted voter that is not stable":    {3, "A B C", "A B c,new", "promote c"},
		"two of five":                           {5, "A B C D E", "A B C d e", "promote d, promote e"},
		"the only voter of a zone":              {3, "A B C", "A,east B,west d,east c,north", "promote c"},
		"a promoted learner of a low rank":      {3, "A B C", "A B C D,last", "demote D"},
		"a swap that crowds a zone":             {3, "A B C", "A,east B,west D,west,last c,north", "promote c, demote D"},
		"two swaps, which take two steps":       {3, "A B C", "A D,last E,last b c", "promote c, demote E"},
		"five voters, where three are wanted":   {3, "A B C D E", "A B C d e", ""},
		"a silent voter":                        {3, "A B C", "A B c,silent", ""},
		"a voter with the label of a learner":   {3, "A B C", "A B c,reader", ""},
		"a voter whose vote another one gets":   {3, "A B C", "A B d c", ""},
		"a learner that takes another's vote":   {3, "A B C", "A B C D", ""},
		"a promoted learner that is behind":     {3, "A B", "A B C,starting", ""},
		"a change of no role, while one is due": {3, "A B", "A B c", ""},
	} {
		t.Run(name, func(t *testing.T) {
			after, before := group(c.after), &raft.Configuration{}
			for _, m := range after.Members {
				if strings.Contains(c.votersBefore, strings.ToUpper(string(m.ID))) {
					before.Voters = append(before.Voters, m.Peer)
				} else {
					before.Learners = append(before.Learners, m.Peer)
				}
			}
			p := Policy{Voters: c.wanted, StableAfter: time.Minute, UnfitAfter: 10 * time.Second}

			step, undoes := p.Reversal(before, *after)

			require.Equal(t, c.step != "", undoes)
			changes, _, _ := strings.Cut(step.String(), ":")
			require.Equal(t, c.step, changes)
		})
	}
}
