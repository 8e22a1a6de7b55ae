package protections

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// overload is a workload whose burst is a job of many seconds. Its steady calls are users of the same command on the same member,
// whose deadlines are far shorter than the job's.
type overload struct {
	*workload
	// isFlood is true if the users alone would overload the group.
	isFlood bool
	// usersCancel is true if the users' contexts have no deadline, and are canceled instead.
	usersCancel bool
	// jobTime is the time within which each of the job's calls should end.
	jobTime time.Duration
}

func drawOverload(seed uint64) *overload {
	d := newDice(seed, forOverload)
	w := &workload{seed: seed, deployment: drawEqualMachines(d, oneOf(d, append(slices.Clone(kinds), typedKind, typedKind)...))}
	for i := range w.members {
		// A long fixed time for each batch would leave the job less time than its costs say.
		w.members[i].commit = min(w.members[i].commit, 10*ms)
	}
	v := &overload{workload: w, isFlood: d.chance(0.25)}
	via, each, work := oneOf(d, w.serving()...), d.duration(15*ms, 25*ms), d.duration(20*second, 30*second)
	users := traffic{rate: d.between(5, 7), via: []int{via}, spread: equalCosts, deadline: oneOf(d, 2*second, 2*second, 5*second, 10*second)}
	// The job runs well into the second half of this time.
	v.jobTime = rounded(times(work, 1.4) + 2*second)
	if v.isFlood {
		each, work = 4*each, work/2
		users.rate, v.jobTime = 1.5/each.Seconds(), rounded(times(work, 2.3)+6*second)
	}
	w.burst = &burst{at: 2 * second, via: via, size: int(work / each), cost: rounded(times(each, 1/w.kind.runs())), deadline: v.jobTime}
	// The calls of a plain state machine all enter the log if they have no deadline.
	if w.kind.isTyped() && d.chance(0.6) {
		w.burst.deadline = 0
	}
	users.lasts, users.cost = w.burst.at+v.jobTime, w.burst.cost
	w.traffic = users
	w.drawArrivals(d)
	// A plain state machine does not throttle calls without a deadline.
	v.usersCancel = w.kind.isTyped() && newDice(seed, forCancels).chance(0.3)
	for i := range w.calls {
		w.calls[i].hidesDeadline = v.usersCancel
	}
	// A pool of workers makes a further call whenever one has ended.
	atOnce := oneOf(d, w.burst.size, w.burst.size, w.burst.size/2)
	for i := range w.burst.size {
		w.calls = append(w.calls, call{at: w.burst.at + time.Duration(max(i-atOnce, 0))*each, via: via, source: burstCalls,
			command: command{Cost: w.burst.cost}, deadline: w.burst.deadline})
	}
	slices.SortStableFunc(w.calls, func(a, b call) int { return cmp.Compare(a.at, b.at) })
	return v
}

func (v *overload) String() string {
	return fmt.Sprintf("%v\n  the users cancel instead of setting a deadline: %t", v.workload, v.usersCancel)
}

// shutOutMargin is by how much the users may go without a success for longer than their deadline. They pass the job only once
// one of them has given up, and then wait for the calls under way.
const shutOutMargin = 2 * second

// unfairness returns how an outcome breaks the manual's promise that a job and the users of its command are both served.
func (v *overload) unfairness(o *outcome) (found []string) {
	if job := v.resultsOf(burstCalls, o); countFailed(job) > 0 || longest(job) > v.jobTime {
		found = append(found, fmt.Sprintf("the job starves: %d of %d calls fail, and the last takes %v, of %v allowed",
			countFailed(job), len(job), rounded(longest(job)), v.jobTime))
	}
	successes := []time.Duration{0, v.traffic.lasts}
	for i, c := range v.calls {
		if c.source == steadyCalls && !o.Calls[i].failed() {
			successes = append(successes, min(c.at+o.Calls[i].Took, v.traffic.lasts))
		}
	}
	slices.Sort(successes)
	longestGap := v.traffic.deadline + shutOutMargin
	if v.usersCancel {
		// Only a call that arrives after the cancellation passes.
		longestGap += shutOutMargin
	}
	for i, at := range successes[1:] {
		if from := v.userWaitsFrom(successes[i], o); at-from > longestGap {
			return append(found, fmt.Sprintf("the users are shut out from %v to %v", rounded(from), rounded(at)))
		}
	}
	return found
}

// userWaitsFrom returns the first moment since the given one at which a user is waiting for a call. Nobody is shut out before that.
func (v *overload) userWaitsFrom(since time.Duration, o *outcome) time.Duration {
	for i, c := range v.calls {
		if c.source == steadyCalls && c.at+o.Calls[i].Took > since {
			return max(c.at, since)
		}
	}
	return v.traffic.lasts
}

// failures compares counts, because chance decides which calls an overload fails. In a flood, what the job gets is taken from the
// users, so only the job is compared.
func (v *overload) failures(o, baseline *outcome) (found []string) {
	if failed, usual := countFailed(v.resultsOf(burstCalls, o)), countFailed(v.resultsOf(burstCalls, baseline)); failed > usual {
		found = append(found, fmt.Sprintf("the job's calls fail: %d instead of %d", failed, usual))
	}
	users := v.resultsOf(steadyCalls, o)
	if failed, usual := countFailed(users), countFailed(v.resultsOf(steadyCalls, baseline)); !v.isFlood && failsMoreOften(failed, usual) {
		found = append(found, fmt.Sprintf("the users' calls fail beside a job: %d of %d instead of %d", failed, len(users), usual))
	}
	return found
}

// delays compares only means, because chance also decides which calls go first.
func (v *overload) delays(o, baseline *outcome) (found []string) {
	if v.isFlood {
		return nil
	}
	for _, s := range []source{steadyCalls, burstCalls} {
		if took, usual := mean(v.chargedResultsOf(s, o)), mean(v.chargedResultsOf(s, baseline)); isSlower(took, usual, callMargin) {
			found = append(found, fmt.Sprintf("%s are slower in an overload: the mean is %v instead of %v", s, rounded(took), rounded(usual)))
		}
	}
	return found
}
