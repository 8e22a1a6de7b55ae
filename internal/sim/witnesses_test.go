package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var witnessSeedsFlag = flag.Int("witness-seeds", 0, "how many seeds TestWitnessSeeds runs")

// TestWitnessSeeds runs only seeds that have a witness, and only the phases in which they have it.
func TestWitnessSeeds(t *testing.T) {
	slow.Test(t)
	n, seed := cmp.Or(*witnessSeedsFlag, 4), *fromFlag
	var sum record.Witnesses
	for ; sum.Runs < n && !(t.Failed() && *stopFlag); seed++ {
		cfg := Config{Seed: seed, Finish: secondOpinion, OneGroup: true}
		if !newCluster(cfg, nil).drawsWitnesses() {
			continue
		}
		r := Run(cfg)
		sum.Add(&r.Witnesses)
		if r.Failure != nil {
			t.Error(r.Failure)
		}
	}
	t.Logf("seeds %d..%d: %+v", *fromFlag, seed-1, sum)
	requireWitnesses(t, &sum)
}

// requireWitnesses is the part of I35 about witnesses.
func requireWitnesses(t *testing.T, x *record.Witnesses) {
	t.Helper()
	if x.Runs < 70 || t.Failed() {
		return // a small batch may miss some of it by chance
	}
	for what, count := range map[string]int{
		"led": x.Led, "compacted": x.Compacted, "skipped": x.Skipped, "emptied": x.Emptied,
		"commands refused at the limit": x.Refused, "added": x.Added, "replaced": x.Replaced,
		"removed": x.Removed, "changes beside one": x.Beside, "of the wrong kind": x.Misfits,
		"relayed": x.Relayed,
	} {
		require.Positivef(t, count, "I35 not vacuous: witnesses: %s", what)
	}
	require.GreaterOrEqual(t, 3*x.RunsLed, x.Runs, "I35 not vacuous: a witness leads in a third of its seeds")
}
