package sim

import (
	"cmp"
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/mistakes"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var unattendedFlag = flag.Int("unattended", 0,
	"how many seeds the tests of unattended groups run")

func runUnattended(t *testing.T, seeds int, foundingOnly bool) map[string]int {
	return runFleets(t, seeds, func(env mistakes.Env) map[string]int {
		return mistakes.RunUnattended(env, foundingOnly)
	})
}

func runFleets(t *testing.T, seeds int, play func(mistakes.Env) map[string]int) map[string]int {
	seen := map[string]int{}
	for i := range cmp.Or(*unattendedFlag, seeds) {
		seed := *fromFlag + uint64(i)
		r := Run(Config{Seed: seed, Script: func(c *Cluster) { c.operate(play) }})
		for what, n := range r.Mistakes {
			seen[what] += n
		}
		if r.Failure != nil {
			t.Fatalf("%v\nreplay this scenario: go test ./internal/sim -run %s -from %d -unattended 1",
				r.Failure, t.Name(), seed)
		}
	}
	t.Log(seen)
	return seen
}

// TestScenarioDiscoveryBootstrapsOneGroup has five or seven machines that expect three race to found a group.
func TestScenarioDiscoveryBootstrapsOneGroup(t *testing.T) {
	slow.Test(t)
	runUnattended(t, 100, true)
}

func TestScenarioUnattended(t *testing.T) {
	slow.Test(t)
	runUnattended(t, 12, false)
}

func TestScenarioUnattendedWitness(t *testing.T) {
	slow.Test(t)
	seen := runFleets(t, 16, mistakes.RunUnattendedWitness)
	if *unattendedFlag == 0 {
		require.Positive(t, seen["promotes a witness"])
		require.Positive(t, seen["adds a voter"])
	}
}

func TestScenarioVoterDiesWhileAFaultLasts(t *testing.T) {
	slow.Test(t)
	seen := runFleets(t, 8, mistakes.RunBurdened)
	if *unattendedFlag == 0 {
		require.Positive(t, seen["promotes a learner that is behind"])
		require.Positive(t, seen["a voter dies while disks are full"])
	}
}

func TestScenarioVotersMove(t *testing.T) { runFleets(t, 4, mistakes.RunScattered) }

// TestLongUnattended sees that every fault occurs, and the autopilot takes every kind of step.
func TestLongUnattended(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" && *unattendedFlag == 0 {
		t.Skip("runs many seeds: set JRAFT_LONG=1")
	}
	seen := runUnattended(t, 100, false)
	if *unattendedFlag != 0 {
		return
	}
	for _, what := range []string{
		"uses a name", "partitions", "one long partition", "a voter dies, and then learners fail",
		"a voter and all learners lose their disks", "fewer voters are wanted",
		"a voter is switched off while a learner waits", "another group has used an address",
		"many members move", "needs an order",
		"a backup is tried", "the operator removes a member",
		"adds", "moves", "promotes", "demotes", "removes", "steps held against the truth",
	} {
		require.Positive(t, seen[what], what)
	}
}
