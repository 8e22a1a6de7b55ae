package history

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// These are the checkers of [PlayOverload]. It also uses the names nothingIsLost and everythingEnds.
const (
	overloadEnds    = "an overload ends"
	restIsServed    = "the rest is served"
	excessIsRefused = "the excess is refused"
	overloadIsNamed = "an overload is named"
	slowIsNoFault   = "slow is no fault"
)

// These are names in Result.Counts.
const (
	refusedCalls    = "refused calls"
	restartsByProbe = "restarts by the probe"
)

// recoveryTime is how soon after the last caller has left a write must be done.
const recoveryTime = 5 * time.Second

// awaitCalls waits until the calls have ended. No liveness probe may fail meanwhile.
func (r *overloadRun) awaitCalls(calls []*workCall) {
	ended := r.await(10*time.Minute, func() bool {
		for _, m := range r.members {
			if !m.isLive() && !r.hasFailed(slowIsNoFault) {
				r.failf(slowIsNoFault, "the liveness probe of %s fails", m.ID)
			}
		}
		return !slices.ContainsFunc(calls, func(c *workCall) bool { return !c.ended })
	})
	if !ended {
		r.failf(everythingEnds, "a call does not return")
	}
}

// checkRecovery requires that every member serves the command of the overload again, now that its callers have left.
func (r *overloadRun) checkRecovery() {
	var calls []*workCall
	for _, m := range r.full() {
		calls = append(calls, r.call(m, slowCommand, 0, recoveryTime, true))
	}
	r.awaitCalls(calls)
	for _, c := range failedCalls(calls) {
		r.failf(overloadEnds, "%v after all callers have left, a write through %s fails: %v", recoveryTime, c.via, c.err)
	}
}

func failedCalls(calls []*workCall) []*workCall {
	return filter(calls, func(c *workCall) bool { return c.err != nil })
}

func (r *overloadRun) checkServed(calls []*workCall, least int) {
	failed := failedCalls(calls)
	served := len(calls) - len(failed)
	r.logf("%d of %d calls were served, and %d had to be", served, len(calls), least)
	if served < least {
		r.failf(restIsServed, "only %d of %d calls were served, not %d; one through %s got: %v",
			served, len(calls), least, failed[0].via, failed[0].err)
	}
}

// checkRefusals requires that failed calls are safe to retry. The exception is a command that was already with the leader
// when its caller left, which must be uncommon.
func (r *overloadRun) checkRefusals(calls []*workCall) {
	failed := failedCalls(calls)
	refused := filter(failed, func(c *workCall) bool {
		return errors.Is(c.err, raft.ErrBusy) && raft.OutcomeOf(c.err) == raft.NotAppended
	})
	r.logf("%d of %d failed calls were refused", len(refused), len(failed))
	r.Counts[refusedCalls] += len(refused)
	if len(refused) < len(failed)*3/4 {
		r.failf(excessIsRefused, "only %d of %d failed calls were refused", len(refused), len(failed))
	}
}

// checkQuickCallsPass requires that a flood of slow commands has failed no call of a quick one.
func (r *overloadRun) checkQuickCallsPass(calls []*workCall) {
	if !r.Excuse(checkers.PlainCommands, r.machine != Typed) {
		r.checkServed(calls, len(calls))
	}
}

func (r *overloadRun) checkOverloadIsNamed() {
	if r.machine != Typed {
		if !slices.ContainsFunc(r.members, (*workMember).warnsOfOverload) {
			r.failf(overloadIsNamed, "no member warns of the overload")
		}
		return
	}
	warnings := r.leader().node.Health().Warnings
	if !slices.ContainsFunc(warnings, func(f node.Finding) bool {
		return f.Kind == "overloaded" && strings.Contains(f.Text, strconv.Quote(slowCommand))
	}) {
		r.failf(overloadIsNamed, "the leader has the warnings %v", warnings)
	}
}

func (r *overloadRun) checkNoElection(since raft.Term) {
	if term := r.term(); term != since {
		r.failf(slowIsNoFault, "the term has risen from %d to %d", since, term)
	}
}

// checkRuns requires that a command has run once on each member, and in at most one trial.
func (r *overloadRun) checkRuns(c *workCall) {
	if runs := r.runs.add(c.ID, 0); runs > len(r.full())+1 {
		r.failf(slowIsNoFault, "%d members have run a command of %v %d times", len(r.full()), c.Takes, runs)
	}
}

// checkJobs compares the state with the answers of all calls, once the members are idle and no longer warn.
func (r *overloadRun) checkJobs() {
	r.pause(20 * time.Second)
	for _, m := range r.members {
		if warnings := m.node.Health().Warnings; len(warnings) > 0 {
			r.failf(overloadIsNamed, "%s is idle, and has the warnings %v", m.ID, warnings)
		}
	}
	var ids []int
	var err error
	r.unlocked(func() { ids, err = r.members[0].program.list(context.Background(), r.members[0].node) })
	if err != nil {
		r.failf(everythingEnds, "the last query fails: %v", err)
	}
	applied := make([]int, len(r.calls))
	for _, id := range ids {
		applied[id]++
	}
	for id, c := range r.calls {
		switch {
		case applied[id] > 1, c.err == nil && applied[id] == 0:
			r.failf(nothingIsLost, "job %d was applied %d times, and got the error %v", id, applied[id], c.err)
		case c.err != nil && raft.OutcomeOf(c.err) == raft.NotAppended && applied[id] > 0:
			r.failf(excessIsRefused, "job %d was applied, although it got: %v", id, c.err)
		}
	}
	if !slices.IsSorted(filter(ids, func(id int) bool { return r.calls[id].submitted })) {
		r.failf(restIsServed, "the commands of Submit have not kept their order")
	}
}
