package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var pipelineSeedsFlag = flag.Int("pipeline-seeds", 0, "how many seeds TestScenarioPipelines runs")

// TestScenarioPipelines plays ordinary seeds, with all their faults, in which clients send their commands as pipelines. In every
// third seed the leaders try the commands first, and in another third restores are frequent.
func TestScenarioPipelines(t *testing.T) {
	slow.Test(t)
	n := cmp.Or(*pipelineSeedsFlag, sample(60))
	var sum record.Pipelines
	for seed := *fromFlag; seed < *fromFlag+uint64(n) && !(t.Failed() && *stopFlag); seed++ {
		if ownSwarm(&Config{Seed: seed}).Visitors == 0 {
			continue
		}
		r := Run(Config{Seed: seed, Pipelines: true, OneGroup: true, Trials: seed%3 == 1, Skips: seed%3 == 2})
		if r.Failure != nil {
			t.Error(r.Failure)
		}
		x := r.Sessions.Pipelines
		sum.Applied, sum.Unknown, sum.NotAppended = sum.Applied+x.Applied, sum.Unknown+x.Unknown, sum.NotAppended+x.NotAppended
		sum.OutOfOrder, sum.Resumed = sum.OutOfOrder+x.OutOfOrder, sum.Resumed+x.Resumed
		sum.Expired, sum.Undone = sum.Expired+x.Expired, sum.Undone+x.Undone
	}
	t.Logf("in %d seeds: %+v", n, sum)
	if n >= 60 && !t.Failed() {
		require.Positive(t, min(sum.Applied, sum.Unknown, sum.NotAppended, sum.OutOfOrder, sum.Resumed, sum.Expired), "I35 not vacuous: %+v", sum)
	}
}

// A backup from the middle of a pipeline is restored while that pipeline goes on.
func TestScenarioPipelineMeetsARestore(t *testing.T) {
	slow.Test(t)
	w := calm(3)
	w.Visitors = 1
	report(t, Run(Config{Swarm: w, Pipelines: true, Script: func(c *Cluster) {
		c.firing, c.serving = true, true
		c.startSessionClients()
		for range 5 {
			leader := c.elect()
			c.elapse(3 * w.Election)
			leader.snapshots.Request()
			c.elapse(3 * w.Election)
			c.backup(leader, &episode{}).begin(leader)
			c.elapse(3 * w.Election)
		}
		c.check(c.report.Sessions.Pipelines.Undone > 0, "I35 not vacuous", "pipelines: %+v", c.report.Sessions.Pipelines)
		c.liveness()
	}}).Failure)
}
