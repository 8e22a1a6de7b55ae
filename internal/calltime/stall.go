package calltime

import "time"

const (
	// A run is long if it takes longFactor times as long as expected. Two long runs are alike if they differ by less.
	longFactor = 4
	// stallMemory is the number of commands for which a long run is remembered.
	stallMemory = 64
	// maxStallCost is the cost from which the suspicion against the commands after a stall begins to fall. A higher cost would
	// not lower the number of calls that a member has under way.
	maxStallCost = 500 * time.Millisecond
)

// Estimate says how long one more command would take. Each field is 0 if commands are quick.
type Estimate struct {
	// Mean is the mean cost of the recent commands, without stalls.
	Mean time.Duration
	// Latest is the cost that the last run or the present run suggests. When commands turn slow, the mean follows only after
	// several runs, and minutes of work could enter the log meanwhile.
	Latest time.Duration
}

// Cost returns the more cautious of the two estimates.
func (e Estimate) Cost() time.Duration { return max(e.Mean, e.Latest) }

// unlessQuick returns a cost, or 0 if the cost is too low to be tracked.
func unlessQuick(cost time.Duration) time.Duration {
	if cost < minCost {
		return 0
	}
	return cost
}

// stallDetector recognizes a stall, which is a long run that does not closely follow a similar one. A migration causes a stall,
// and so does a pause of the process. A stall is left out of the mean, which would otherwise throttle thousands of quick commands.
type stallDetector struct {
	// long is the latest long run, and after is the number of commands that have run since.
	long  Span
	after int64
	// cost is the duration of that run per command, or 0 if the run was no stall.
	cost time.Duration
}

// add records a run of commands, and reports whether the run was a stall.
func (d *stallDetector) add(run Span, commands int64, expected time.Duration) bool {
	took, before := run.Length(), time.Duration(0)
	if d.remembers(run.Begun) {
		before = d.long.Length()
	}
	if took < max(longUse, longFactor*expected, before/longFactor) {
		d.after += commands
		return false
	}
	*d = stallDetector{long: run}
	if took > longFactor*before {
		d.cost = took / time.Duration(commands)
	}
	return d.cost > 0
}

// remembers reports whether a long run that begins now closely follows the last one. Time counts as well as commands, because
// long runs can take most of the time even if thousands of quick commands lie between them. A trial may lie between
// them too, and takes as long as its run.
func (d *stallDetector) remembers(now time.Duration) bool {
	return d.long.Length() > 0 && (d.after < stallMemory || now-d.long.Ended < 2*d.long.Length())
}

// suspicion returns the cost to assume after a stall, which may have been the first of many slow commands. Each command that
// has run since halves that cost.
func (d *stallDetector) suspicion() time.Duration {
	if d.after == 0 {
		return d.cost
	}
	return min(d.cost, maxStallCost) >> d.after
}

// justEnded returns the last run if that was a stall, and otherwise the zero sample.
func (d *stallDetector) justEnded() sample {
	if d.cost == 0 || d.after > 0 {
		return sample{}
	}
	return sample{int64(d.long.Length() / d.cost), d.long.Length()}
}
