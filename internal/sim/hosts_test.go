package sim

import (
	"cmp"
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

var hostSeedsFlag = flag.Int("host-seeds", 0, "how many seeds TestScenarioHosts runs")

// TestScenarioHosts runs only the phase with several groups a machine. A large batch must meet
// every fault and every outcome.
func TestScenarioHosts(t *testing.T) {
	slow.Test(t)
	seen, n := map[string]int{}, cmp.Or(*hostSeedsFlag, 3)
	if os.Getenv(mutantGuard) != "" {
		n = enoughSeeds
	}
	for i := range n {
		r := Run(Config{Seed: *fromFlag + uint64(i), Script: (*Cluster).hosts, Finish: secondOpinion})
		if r.Failure != nil {
			t.Errorf("%v", r.Failure)
			if *stopFlag {
				return
			}
		}
		for what, n := range r.Hosts {
			seen[what] += n
		}
	}
	t.Log(seen)
	requireHostTraffic(t, seen, n)
}

// requireHostTraffic is I35 for the hosts of n seeds.
func requireHostTraffic(t *testing.T, seen map[string]int, n int) {
	t.Helper()
	wanted := []string{"a write", "a read"}
	if n >= 50 {
		wanted = append(wanted, "sleep amid faults", "rest amid faults", "a crash",
			"a write for several groups")
	}
	if n >= enoughSeeds {
		wanted = append(wanted, "a move", "power fails while space is reclaimed", "a late start",
			"a member stops", "a member fails", "a member is removed", "a volume is lost", "an install",
			"a change of the membership", "a transfer", "a read under a lease", "a group can't sleep",
			"a group sheds entries", "a backup is restored", "a start without state", "a batch",
			"a tuning")
		for _, o := range outages {
			wanted = append(wanted, "outage: "+o.name)
		}
	}
	for _, what := range wanted {
		require.Positive(t, seen[what], "I35 not vacuous: on the hosts: %s", what)
	}
}
