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

var copiesFlag = flag.Int("copies", 0, "how many seeds each of the scenarios about copies runs")

// playSeeds lets an operator play some seeds, and sees that all these things occur.
func playSeeds(t *testing.T, play func(mistakes.Env) map[string]int, occur ...string) {
	playSomeSeeds(t, 16, play, occur...)
}

// playSomeSeeds is playSeeds with another usual number of seeds.
func playSomeSeeds(t *testing.T, usual int, play func(mistakes.Env) map[string]int, occur ...string) {
	seen, seeds := map[string]int{}, cmp.Or(*copiesFlag, usual)
	for i := range seeds {
		seed := *fromFlag + uint64(i)
		r := Run(Config{Seed: seed, Script: func(c *Cluster) { c.operate(play) }})
		if r.Failure != nil {
			replay := fmt.Sprintf("go test ./internal/sim -run %s -copies 1 -from %d", t.Name(), seed)
			t.Fatal(strings.Replace(r.Failure.String(), r.Failure.Replay(), replay, 1))
		}
		for what, n := range r.Mistakes {
			seen[what] += n
		}
	}
	for _, what := range occur {
		require.True(t, seen[what] > 0 || seeds < usual, what)
	}
}

func TestScenarioDivergedStateStaysWhereItIs(t *testing.T) {
	slow.Test(t)
	playSeeds(t, mistakes.RunDiverged, "the odd member restarts", "the odd member is removed and added again",
		"the copies are compared among themselves")
}

func TestScenarioCopyOfAMovedMember(t *testing.T) {
	slow.Test(t)
	playSeeds(t, mistakes.RunMoved, "a learner moves", "a member moves while it is down")
}

func TestScenarioMissingVolumes(t *testing.T) {
	slow.Test(t)
	playSomeSeeds(t, 40, mistakes.RunMissingVolumes, "a group on one machine", "a group on several machines", "the group grows",
		"the logs are missing", "the directories are missing")
}

func TestScenarioClonedGroup(t *testing.T) {
	slow.Test(t)
	playSeeds(t, mistakes.RunCloned, "a member is not copied", "the copy removes a member of the original",
		"the copy stores an address", "the copy adds a member")
}

func TestScenarioClonedGroupWithAutopilot(t *testing.T) {
	slow.Test(t)
	playSeeds(t, mistakes.RunClonedUnattended, "a member is not copied")
}

func TestScenarioRecycledAddress(t *testing.T) {
	slow.Test(t)
	playSeeds(t, mistakes.RunRecycled, "the other deployment has a member that the new one lacks")
}

func TestScenarioLostMajorityStartsAgain(t *testing.T) {
	playSomeSeeds(t, 64, mistakes.RunGivenUp, "the old majority serves before they meet", "the old majority is not told")
}
