package history

import (
	"context"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// everyMachineServes names the check that, without faults, every machine of a cluster accepts writes for every group,
// or answers that the group does not exist. Neither a single cut link nor one group's crashing state machine may affect
// the other groups.
const everyMachineServes = "every machine serves"

// checkServed writes to every group name through each machine, and checks that the write succeeds or fails with "no
// such group". It returns the names of the groups that exist.
func (r *run) checkServed(machines []*machine) (served []raft.GroupID) {
	for _, name := range names {
		for _, m := range machines {
			if r.broken != nil && r.broken.alias == name {
				continue
			}
			var c *call
			answered := func() bool { c = r.ask(write, name, m); return c.err == nil || c.noGroup }
			if !r.await(DeadAfter+2*verdictDelay, answered) {
				r.failf(everyMachineServes, "%v has failed for %v", c, DeadAfter+2*verdictDelay)
				r.describe()
				return nil
			}
			if c.err == nil {
				served = append(served, name)
			}
		}
	}
	return slices.Compact(served)
}

// noTraceIsLeft names the check for leftovers at the end of a test run. On every machine, the cluster's catalog must
// list exactly the groups that serve clients. No machine may store any other group, such as a deleted or half-created
// one. Every replica must have all acknowledged writes.
const noTraceIsLeft = "no trace is left"

func (r *run) checkEnd() {
	machines := filter(r.machines, (*machine).serves)
	served := r.checkServed(machines)
	if len(r.Failures) > 0 {
		return
	}
	if !r.await(3*verdictDelay, func() bool { return r.trace(machines, served) == "" }) {
		r.failf(noTraceIsLeft, "%s", r.trace(machines, served))
		r.describe()
	}
	for _, name := range served {
		r.checkAlarmsHaveRung(name)
		r.checkFeedEnds(name)
		r.checkNothingIsSpoiled(name, machines)
		for _, m := range machines {
			var c *call
			caughtUp := func() bool {
				c = r.ask(staleRead, name, m)
				return c.err == nil && extends(c.items, r.judge.records[name].acknowledged(c))
			}
			if !r.await(verdictDelay, caughtUp) {
				r.failf(nothingIsLost, "in the end, %v lacks acknowledged items", c)
			}
		}
	}
}

// trace describes the first machine that still stores an obsolete group, or whose list of groups differs from the
// served names. It returns "" if there is none.
func (r *run) trace(machines []*machine, served []raft.GroupID) string {
	for _, m := range machines {
		for _, id := range r.directed.Stored(m.ID) {
			if g := r.byID[id]; g == nil || g.doomed {
				return fmt.Sprintf("%s still stores %s", m.ID, id)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), verdictDelay)
		var listed []raft.GroupID
		var err error
		r.unlocked(func() { listed, err = r.directed.Names(ctx, m.ID) })
		if cancel(); err != nil || !slices.Equal(listed, served) {
			return fmt.Sprintf("%s lists %v, and not %v: %v", m.ID, listed, served, err)
		}
	}
	return ""
}
