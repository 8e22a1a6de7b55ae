package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var trialSeedsFlag = flag.Int("trial-seeds", 0, "how many seeds TestScenarioTrials runs")

// TestScenarioTrials plays ordinary seeds, with all their faults, in which leaders try each command before they append
// it.
func TestScenarioTrials(t *testing.T) {
	slow.Test(t)
	n := cmp.Or(*trialSeedsFlag, sample(40))
	var sum checkers.Trials
	for seed := *fromFlag; seed < *fromFlag+uint64(n) && !(t.Failed() && *stopFlag); seed++ {
		r := Run(Config{Seed: seed, Trials: true, Finish: func(c *Cluster) {
			secondOpinion(c)
			x := c.history.Trials
			sum.Passed, sum.Refused, sum.Appended = sum.Passed+x.Passed, sum.Refused+x.Refused, sum.Appended+x.Appended
			sum.Behind, sum.Outdated = sum.Behind+x.Behind, sum.Outdated+x.Outdated
		}})
		if r.Failure != nil {
			t.Error(r.Failure)
		}
	}
	t.Logf("in %d seeds, %d commands passed, %d were refused, and %d appended; %d trials ran entries in flight, "+
		"and %d were outdated", n, sum.Passed, sum.Refused, sum.Appended, sum.Behind, sum.Outdated)
	if n >= 8 && !t.Failed() {
		require.Positive(t, min(sum.Refused, sum.Appended, sum.Behind, sum.Outdated), "I35 not vacuous: trials")
	}
}

// The leader's state machine hangs again and again, while clients repeat the commands of their sessions. So one trial
// gets several copies of a command, and must not take a copy for a repetition if it has refused the original.
func TestScenarioTrialsOfRepeatedCommands(t *testing.T) {
	w := calm(3)
	w.Visitors, w.ThinkTime = 2, w.Heartbeat
	report(t, Run(Config{Swarm: w, Trials: true, Script: func(c *Cluster) {
		c.firing, c.serving = true, true
		c.startSessionClients()
		for range sample(100) {
			l := c.elect()
			l.hang()
			c.elapse(2 * w.Election)
			l.wake()
			c.elapse(w.Election)
		}
		c.liveness()
	}}).Failure)
}
