package protections

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
)

// This file judges fresh seeds together. Any guess is wrong for some workloads, so only their share is limited.

const (
	// freshRuns is in how many runs in a row a fresh seed must have findings to count as worse.
	freshRuns = 5
	// One fresh seed in worseSeedsOneIn may be worse. docs/internals/EXCUSES.md states that rate.
	worseSeedsOneIn = 200
	// releaseTest has an allowance of its own, so that the seeds of the other tests can't hide a regression.
	releaseTest = "TestLongLastRelease"
)

// playFresh repeats a seed while it has findings, and keeps the report of the last run.
func (r *report) playFresh(play func(*report)) {
	for range freshRuns {
		*r = report{}
		play(r)
		if len(r.findings) == 0 || r.hasHole {
			return
		}
	}
}

// tally counts the fresh seeds of each test, apart from those that were skipped. The zero value is ready.
type tally struct {
	mu            sync.Mutex
	played, worse map[string]int
	reports       []string
}

var freshSeeds tally

func (y *tally) add(test string, r *report, replay string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.played == nil {
		y.played, y.worse = map[string]int{}, map[string]int{}
	}
	y.played[test]++
	if len(r.findings) > 0 {
		y.worse[test]++
		y.reports = append(y.reports, strings.Join(slices.Concat(r.lines, r.findings, []string{replay}), "\n"))
	}
}

// judge prints each seed that is worse, and reports whether they are few enough.
func (y *tally) judge(w io.Writer) (passes bool) {
	for _, text := range y.reports {
		fmt.Fprintf(w, "%s\n\n", text)
	}
	var played, worse int
	for _, test := range slices.Sorted(maps.Keys(y.played)) {
		if test != releaseTest {
			played += y.played[test]
			worse += y.worse[test]
			fmt.Fprintf(w, "%s: %d of %d seeds are worse\n", test, y.worse[test], y.played[test])
		}
	}
	protectionsPass := areFewEnough(w, "without a protection", worse, played)
	releasePasses := areFewEnough(w, "on the last release", y.worse[releaseTest], y.played[releaseTest])
	return protectionsPass && releasePasses
}

// areFewEnough judges the seeds that share one allowance, and prints the verdict if there are any.
func areFewEnough(w io.Writer, baseline string, worse, played int) bool {
	if played == 0 {
		return true
	}
	passes, verdict := worse <= played/worseSeedsOneIn, "few enough"
	if !passes {
		verdict = "too many"
	}
	fmt.Fprintf(w, "%s seeds are worse than %s: %d of %d, and one in %d may be\n", verdict, baseline, worse, played, worseSeedsOneIn)
	return passes
}
