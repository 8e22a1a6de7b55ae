package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

var mistakesFlag = flag.Int("mistakes", 0, "how many seeds TestScenarioMistakes runs")

// TestScenarioMistakes runs only that phase of seeds, and sees that every mistake is made and
// every outcome occurs.
func TestScenarioMistakes(t *testing.T) {
	slow.Test(t)
	seen := map[string]int{}
	for i := range cmp.Or(*mistakesFlag, 120) {
		r := Run(Config{Seed: *fromFlag + uint64(i), Script: (*Cluster).mistakes})
		if r.Failure != nil {
			t.Errorf("%v", r.Failure)
		}
		for what, n := range r.Mistakes {
			seen[what] += n
		}
	}
	t.Log(seen)
	for _, what := range []string{
		"upgrades", "imports some members", "empties some members", "founds again",
		"takes removed machines away", "moves to wrong addresses", "changes all addresses",
		"resets a stale member", "rolls back", "a log has two lives",
		"a move fails", "a member is refused", "another life begins", "the group stops",
	} {
		require.Positive(t, seen[what], what)
	}
}
