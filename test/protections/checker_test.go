package protections

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// This file compares a run with a baseline, which is a run of the same workload without a protection, or on the last release.

// hadAmpleTime reports whether a call has succeeded within half of its time. A call that needs more may also fail
// by chance, and the manual lets the throttle refuse a call that still waits in the last quarter of its time.
func hadAmpleTime(r result, deadline time.Duration) bool {
	return !r.failed() && r.Took <= cmp.Or(deadline, patience)/2
}

// overtakingTime is longer than any round trip that is drawn. Chance decides in which order calls enter the log if they
// begin within that time.
const overtakingTime = 250 * ms

// callHadAmpleTime reports whether a call would have had ample time also behind the calls that may overtake it. Otherwise
// a call that begins just before a long command would have ample time in one run, and none in the next.
func (w *workload) callHadAmpleTime(i int, baseline *outcome) bool {
	c := w.calls[i]
	first := slices.IndexFunc(w.calls, func(other call) bool { return other.at == c.at })
	for j := first; j < len(w.calls); j++ {
		if !hadAmpleTime(baseline.Calls[j], c.deadline) {
			return false
		}
		if w.calls[j].at > c.at+overtakingTime {
			break
		}
	}
	return true
}

const (
	// slowerFactor is well above the difference between two runs of a seed, and below the cost of one more round trip for a
	// call that needs one.
	slowerFactor = 1.5
	// callMargin is the least delay that the user of a call could notice, and workMargin that for an import or a job.
	callMargin, workMargin = 10 * ms, time.Second
)

func isSlower(took, baseline time.Duration, margin time.Duration) bool {
	return took > times(baseline, slowerFactor)+margin
}

// failures returns the calls, rows and jobs that have failed in o although they had ample time in the baseline.
func (w *workload) failures(o, baseline *outcome) (found []string) {
	lost := lostCalls(o.Calls, func(i int) bool { return w.callHadAmpleTime(i, baseline) })
	if len(lost) > 0 {
		first, last := lost[0], lost[len(lost)-1]
		found = append(found, fmt.Sprintf("calls fail: %d that had ample time, from %v to %v; the first took %v instead of %v: %s",
			len(lost), rounded(w.calls[first].at), rounded(w.calls[last].at),
			rounded(o.Calls[first].Took), rounded(baseline.Calls[first].Took), o.Calls[first].Err))
	}
	lost = lostCalls(o.Rows, func(i int) bool { return hadAmpleTime(baseline.Rows[i], w.bulk.deadline) })
	if len(lost) > 0 {
		found = append(found, fmt.Sprintf("rows fail: %d, beginning with row %d: %s", len(lost), lost[0]+1, o.Rows[lost[0]].Err))
	}
	if o.Disorder != "" && baseline.Disorder == "" {
		found = append(found, "rows are out of order: "+o.Disorder)
	}
	if o.Stop.failed() && !baseline.Stop.failed() {
		found = append(found, "the stop fails: "+o.Stop.Err)
	}
	// Any transfer ends the context of WhileLeading, also one that helps. The successor then repeats the job, so the job
	// has failed only if it is interrupted again.
	if interrupted := countFailed(o.Jobs); interrupted > countFailed(baseline.Jobs)+1 {
		found = append(found, fmt.Sprintf("jobs fail: %d of %d attempts, instead of %d of %d",
			interrupted, len(o.Jobs), countFailed(baseline.Jobs), len(baseline.Jobs)))
	}
	return found
}

func lostCalls(results []result, wasAmple func(i int) bool) (lost []int) {
	for i, r := range results {
		if r.failed() && wasAmple(i) {
			lost = append(lost, i)
		}
	}
	return lost
}

// delays returns the callers that are clearly slower in o than in the baseline.
func (w *workload) delays(o, baseline *outcome) (found []string) {
	if isSlower(o.Stop.Took, baseline.Stop.Took, workMargin) {
		found = append(found, fmt.Sprintf("the stop is slower: %v instead of %v", rounded(o.Stop.Took), rounded(baseline.Stop.Took)))
	}
	if countFailed(baseline.Rows) > countFailed(o.Rows) || countFailed(baseline.Jobs) > countFailed(o.Jobs) {
		// The baseline has dropped work, which left more time for its other callers.
		return found
	}
	if len(baseline.Leaders) > 0 && !slices.Equal(leaderNames(o), leaderNames(baseline)) {
		// The baseline has changed its leader in another way, and chance may have picked a better placed member.
		return found
	}
	for _, s := range []source{steadyCalls, burstCalls} {
		took, usual := w.chargedResultsOf(s, o), w.chargedResultsOf(s, baseline)
		if s == burstCalls {
			// The calls of a burst begin together, so the scheduler decides which of them comes first.
			byTime := func(a, b result) int { return cmp.Compare(a.Took, b.Took) }
			slices.SortFunc(took, byTime)
			slices.SortFunc(usual, byTime)
		}
		found = append(found, slowerCalls(string(s), took, usual)...)
	}
	// The purpose of the window is to let other work pass an import, so the time of that work does not count.
	took, usual := longest(o.Rows), longest(baseline.Rows)
	// A baseline that has failed other calls has given their time to its import.
	isFair := countFailed(baseline.Rows) == 0 && countFailed(baseline.Calls) <= countFailed(o.Calls)
	if isFair && isSlower(took-w.eventTime(), usual, workMargin) {
		found = append(found, fmt.Sprintf("the import is slower: %v instead of %v", rounded(took), rounded(usual)))
	}
	if took, usual := mean(o.Jobs), mean(baseline.Jobs); usual > 0 && isSlower(took, usual, workMargin) {
		found = append(found, fmt.Sprintf("jobs are slower: %v instead of %v", rounded(took), rounded(usual)))
	}
	return found
}

// leaderNames returns o.Leaders without the times.
func leaderNames(o *outcome) (names []string) {
	for _, change := range o.Leaders {
		names = append(names, strings.Fields(change)[0])
	}
	return names
}

func (w *workload) resultsOf(s source, o *outcome) (results []result) {
	for i, c := range w.calls {
		if c.source == s {
			results = append(results, o.Calls[i])
		}
	}
	return results
}

func (w *workload) chargedResultsOf(s source, o *outcome) (results []result) {
	for i, c := range w.calls {
		if c.source == s {
			results = append(results, charged(o.Calls[i], c.deadline))
		}
	}
	return results
}

// charged counts a failure as a success that took all of its time. Otherwise a run would gain by failing its slow calls.
func charged(r result, deadline time.Duration) result {
	if r.failed() {
		return result{Took: max(r.Took, deadline)}
	}
	return r
}

// slowerCalls compares the same calls in two runs. It also compares them one by one, because a stall in both runs would
// hide any other difference from the means.
func slowerCalls(name string, results, baseline []result) []string {
	var slower int
	for i, r := range results {
		if isSlower(r.Took, baseline[i].Took, callMargin) {
			slower++
		}
	}
	if slower <= len(results)/2 && !isSlower(mean(results), mean(baseline), callMargin) {
		return nil
	}
	return []string{fmt.Sprintf("%s are slower: %d of %d clearly; the mean is %v instead of %v",
		name, slower, len(results), rounded(mean(results)), rounded(mean(baseline)))}
}

// failsMoreOften compares two counts of failures, where chance decides which calls meet a failing member. The margin is
// four standard deviations of their difference.
func failsMoreOften(failed, baseline int) bool { return deviations(failed, baseline) > 4 }

// deviations returns by how many standard deviations of their difference the first count exceeds the second.
func deviations(a, b int) float64 { return float64(a-b) / math.Sqrt(float64(max(a+b, 1))) }

func countFailed(results []result) (failed int) {
	for _, r := range results {
		if r.failed() {
			failed++
		}
	}
	return failed
}

// mean returns the mean time of the successes, or 0 if there is none.
func mean(results []result) time.Duration {
	var sum time.Duration
	for _, r := range results {
		if !r.failed() {
			sum += r.Took
		}
	}
	return sum / time.Duration(max(len(results)-countFailed(results), 1))
}

func longest(results []result) (took time.Duration) {
	for _, r := range results {
		took = max(took, r.Took)
	}
	return took
}

func (o *outcome) hasFailures() bool { return countFailed(slices.Concat(o.Calls, o.Rows, o.Jobs)) > 0 }

func (o *outcome) String() string {
	text := fmt.Sprintf("%d of %d calls failed, mean %v", countFailed(o.Calls), len(o.Calls), rounded(mean(o.Calls)))
	if len(o.Rows) > 0 {
		text += fmt.Sprintf("; %d rows failed, import %v", countFailed(o.Rows), rounded(longest(o.Rows)))
	}
	if len(o.Jobs) > 0 {
		text += fmt.Sprintf("; %d of %d jobs failed, mean %v", countFailed(o.Jobs), len(o.Jobs), rounded(mean(o.Jobs)))
	}
	if o.Stop.Took > 0 {
		text += fmt.Sprintf("; the stop took %v", rounded(o.Stop.Took))
	}
	if len(o.Leaders) > 0 {
		text += fmt.Sprintf("; new leaders: %v", o.Leaders)
	}
	return text
}

// checker compares an outcome with a baseline.
type checker interface {
	failures(o, baseline *outcome) []string
	delays(o, baseline *outcome) []string
}

// baselineRuns is how many runs of a baseline a finding must hold against.
const baselineRuns = 5

// beyondChance compares o with baselines, each of which play makes anew. The scheduler decides where batches end, so two runs of one
// baseline can differ clearly. A protection is not to blame for a result that also occurs without it.
func beyondChance(c checker, o *outcome, play func() *outcome) (findings []string) {
	for range baselineRuns {
		baseline := play()
		findings = slices.Concat(c.failures(o, baseline), c.delays(o, baseline))
		if len(findings) == 0 {
			return nil
		}
	}
	return findings
}

// failuresFirst ignores the delays of a run in which clearly fewer calls fail: by two standard deviations of the difference.
type failuresFirst struct{ checker }

func (c failuresFirst) delays(o, baseline *outcome) []string {
	if failed, usual := countFailed(o.Calls), countFailed(baseline.Calls); deviations(usual, failed) > 2 {
		return nil
	}
	return c.checker.delays(o, baseline)
}
