package sim

import (
	"cmp"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/mistakes"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var programsFlag = flag.Int("programs", 0, "how many seeds TestScenarioPrograms runs")

// TestScenarioPrograms rolls out versions, labels and schemas amid faults, and tampers with states.
func TestScenarioPrograms(t *testing.T) {
	slow.Test(t)
	seen := map[string]int{}
	scripts := [...]func(*Cluster){
		func(c *Cluster) { c.operate(mistakes.RunPrograms) },
		func(c *Cluster) { c.operate(mistakes.RunSchemas) },
	}
	seeds := cmp.Or(*programsFlag, 12)
	for i := range seeds * len(scripts) {
		seed := *fromFlag + uint64(i/len(scripts))
		r := Run(Config{Seed: seed, Script: scripts[i%len(scripts)]})
		if r.Failure != nil {
			replay := fmt.Sprint("go test ./internal/sim -run TestScenarioPrograms -programs 1 -from ", seed)
			t.Fatal(strings.Replace(r.Failure.String(), r.Failure.Replay(), replay, 1))
		}
		for what, n := range r.Mistakes {
			seen[what] += n
		}
	}
	for _, what := range []string{
		"takes an upgrade back", "an old program is refused", "tampers with the leader",
		"a new program leads", "adds an old program",
	} {
		require.True(t, seen[what] > 0 || seeds < 12, what)
	}
}
