package protections

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These tests give the checkers outcomes that were made by hand.

func TestFreshSeedIsWorseOnlyAfterFiveRuns(t *testing.T) {
	for worseRuns := range 7 {
		var r report
		var runs int
		r.playFresh(func(r *report) {
			runs++
			if runs <= worseRuns {
				r.find("a baseline", "calls fail")
			}
		})
		require.Equal(t, worseRuns >= 5, len(r.findings) > 0, worseRuns)
		require.Equal(t, min(worseRuns+1, 5), runs)
	}
}

func TestHoleInAnImportGetsNoSecondRun(t *testing.T) {
	var r report
	var runs int
	r.playFresh(func(r *report) {
		runs++
		r.compare("a baseline", &workload{}, &outcome{Disorder: "row 3 was applied after row 1"}, func() *outcome { return &outcome{} })
	})
	require.True(t, r.hasHole)
	require.Equal(t, 1, runs)
}

func TestOneFreshSeedIn200MayBeWorse(t *testing.T) {
	var y tally
	worse := &report{findings: []string{"calls fail"}}
	y.add("TestA", worse, "replay: the first")
	y.add("TestB", worse, "replay: the second")
	for range 397 {
		y.add("TestB", &report{}, "replay: a good one")
	}
	require.False(t, y.judge(io.Discard))

	y.add("TestA", &report{}, "replay: a good one")
	var printed strings.Builder
	require.True(t, y.judge(&printed))
	require.Contains(t, printed.String(), "replay: the first")
	require.Contains(t, printed.String(), "replay: the second")
	require.NotContains(t, printed.String(), "a good one")
}

func TestLastReleaseHasItsOwnAllowance(t *testing.T) {
	for _, c := range []struct {
		groups, release int
		passes          bool
	}{{6, 1, true}, {0, 2, false}, {7, 0, false}} {
		var y tally
		play := func(test string, played, worse int) {
			for i := range played {
				var r report
				if i < worse {
					r.find("a baseline", "calls fail")
				}
				y.add(test, &r, "")
			}
		}
		play("TestGroups", 1200, c.groups)
		play("TestLongLastRelease", 300, c.release)
		require.Equal(t, c.passes, y.judge(io.Discard), c)
	}
}

// withFailures returns an outcome of 1,000 calls, the first of which have failed.
func withFailures(failed int, took time.Duration) *outcome {
	o := &outcome{Calls: make([]result, 1000), ImportEnded: patience}
	for i := range o.Calls {
		o.Calls[i].Took = took
		if i < failed {
			o.Calls[i].Err = "refused"
		}
	}
	return o
}

func TestClearlyFewerFailuresOutweighADelay(t *testing.T) {
	c, baseline := failuresFirst{&service{}}, withFailures(400, 5*ms)
	require.Empty(t, c.delays(withFailures(330, 30*ms), baseline))
	require.NotEmpty(t, c.delays(withFailures(380, 30*ms), baseline))
}

func TestFailuresOfAReleaseExcuseOnlyAsMany(t *testing.T) {
	w := &workload{bulk: &bulkImport{}}
	for i := range 1000 {
		w.calls = append(w.calls, call{at: time.Duration(i) * 100 * ms, deadline: second})
	}
	for _, c := range []struct {
		now, released int
		isWorse       bool
	}{{1, 0, true}, {12, 4, false}, {60, 1, true}, {200, 60, true}} {
		found := turnsByChance{w}.failures(withFailures(c.now, 300*ms), withFailures(c.released, 300*ms))
		require.Equal(t, c.isWorse, len(found) > 0, fmt.Sprint(c, found))
	}
}
