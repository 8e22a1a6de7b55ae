package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/sim/mistakes"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestScenarioEachSurvivorIsRecovered(t *testing.T) {
	slow.Test(t)
	playSomeSeeds(t, sample(150), mistakes.RunRecoveries,
		"a majority is lost", "recovers a directory", "resets the peers", "a voter is absent", "a survivor is late",
		"a shorter log loses", "the late voters meet members that have restarted")
}
