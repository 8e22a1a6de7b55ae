package protections

import (
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// This file has the limits of the throttle and the window that docs/internals/EXCUSES.md states. The checkers excuse no more.

var strictFlag = flag.Bool("strict", false, "don't excuse the known limits of the throttle and the window")

const (
	// window is the work that OVERLOAD.md lets a member have under way.
	window = 500 * ms
	// extraRoundTrips is the number of round trips that "A burst looks like an overload" allows.
	extraRoundTrips = 4
	// leastDeadlineBesideImport is the deadline that "An import takes turns" asks for.
	leastDeadlineBesideImport = 2 * second
)

// burstLooksLikeOverload reports whether the burst would overfill the window at the cost of the far dearer commands before it.
func (w *workload) burstLooksLikeOverload() bool {
	known := w.traffic.cost
	if w.bulk != nil && !w.kind.isTyped() {
		known = max(known, w.bulk.cost)
	}
	return known > 2*w.burst.cost && times(known, float64(w.burst.size)*w.kind.runs()) > window
}

// hidesItsLock reports whether the limit "A lock of your own looks like slow commands" applies. Only the handover is compared then.
func (w *workload) hidesItsLock() bool {
	var known checkers.History
	return known.Excuse(checkers.HiddenLock, w.job != nil && w.job.locksDirectly)
}

// withJobsOnOldestMachine returns the baseline with the times that the same limit allows for the jobs after a handover.
func (w *workload) withJobsOnOldestMachine(baseline *outcome) *outcome {
	allowed := *baseline
	allowed.Jobs = slices.Clone(baseline.Jobs)
	for i, r := range allowed.Jobs {
		allowed.Jobs[i].Took = times(r.Took, 1/w.members[0].costFactor)
	}
	return &allowed
}

// importMeetsBacklog reports whether a burst, a stall or a job overlaps the import, so that the limit "An import leaves no time to catch up"
// applies. Only the handover is compared then.
func (w *workload) importMeetsBacklog(o *outcome) bool {
	overlaps := func(at, lasts time.Duration) bool {
		return w.bulk != nil && at <= o.ImportEnded && at+times(lasts, w.kind.runs()) >= w.bulk.at
	}
	burst := w.burst != nil && overlaps(w.burst.at, times(w.burst.cost, float64(w.burst.size)))
	stall := w.stall != nil && w.stall.lasts > window && overlaps(w.stall.at, w.stall.lasts)
	job := w.job != nil && overlaps(w.job.pause, w.job.lasts())
	var known checkers.History
	return known.Excuse(checkers.ImportMeetsBacklog, burst || stall || job)
}

// importOverloads reports whether the limit "An import can overload older machines" applies to a member. Only the handover is compared
// then. If that member is the leader, its handover may delay calls, but must fail none.
func (w *workload) importOverloads(member int) bool {
	if w.bulk == nil {
		return false
	}
	older, importer := w.members[member].costFactor, w.members[w.bulk.via].costFactor
	rows := float64(w.bulk.cost) / float64(max(w.bulk.pause, times(w.bulk.cost, importer)))
	busy := older * w.kind.runs() * (rows + w.traffic.rate*w.traffic.cost.Seconds())
	var known checkers.History
	return known.Excuse(checkers.ImportOverloads, importer < older && busy > 0.9)
}

// isBesideImport reports whether a call has begun while any member was still applying the import.
func (w *workload) isBesideImport(c call, o *outcome) bool {
	return w.bulk != nil && c.at >= w.bulk.at && c.at <= o.ImportEnded
}

// takesTurnsWithImport reports whether the limit "An import takes turns" applies to a call.
func (w *workload) takesTurnsWithImport(c call, o *outcome) bool {
	var known checkers.History
	isHasty := c.deadline > 0 && c.deadline < leastDeadlineBesideImport
	return known.Excuse(checkers.ImportTakesTurns, w.isBesideImport(c, o) && isHasty)
}

// turnsByChance compares a workload with a release. If that release itself fails calls by the limit "An import takes turns", chance
// decides which of them fail. For the calls to which the limit applies, only the numbers of failures are compared then.
type turnsByChance struct{ *workload }

func (w turnsByChance) failures(o, released *outcome) []string {
	others := *o
	others.Calls = slices.Clone(o.Calls)
	var now, before []result
	for i, c := range w.calls {
		if w.takesTurnsWithImport(c, released) {
			now, before = append(now, o.Calls[i]), append(before, released.Calls[i])
			others.Calls[i] = released.Calls[i]
		}
	}
	failed, usual := countFailed(now), countFailed(before)
	if usual == 0 {
		return w.workload.failures(o, released)
	}
	found := w.workload.failures(&others, released)
	if failsMoreOften(failed, usual) {
		found = append(found, fmt.Sprintf("calls fail beside the import: %d of %d instead of %d", failed, len(now), usual))
	}
	return found
}

// withLimits returns the baseline with the delays that the two limits allow in o.
func (w *workload) withLimits(o, baseline *outcome) *outcome {
	var known checkers.History
	allowed := *baseline
	allowed.Calls = nil
	for i, r := range baseline.Calls {
		c := w.calls[i]
		if known.Excuse(checkers.CheapBurst, c.source == burstCalls && w.burstLooksLikeOverload()) {
			r.Took += min(extraRoundTrips*max(r.Took, window/4), 2*second)
		}
		if w.takesTurnsWithImport(c, o) {
			// The call may wait for one more window of rows.
			r.Took += window
		}
		allowed.Calls = append(allowed.Calls, r)
	}
	return &allowed
}
