package history

import (
	"context"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// everyMachineServes names the check that every machine of a healthy cluster accepts writes for every existing group. A
// single cut link, or a crashing state machine in another group, must not prevent that.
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

// noTraceIsLeft names the check that no deleted or half-created group remains after a test. Every machine must list
// exactly the working groups, and store no others. Every replica must have all acknowledged writes.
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

// trace describes the first machine that stores an obsolete group, or does not list exactly the given groups. It
// returns "" if there is none.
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
		cancel()
		if err != nil || !slices.Equal(listed, served) {
			return fmt.Sprintf("%s lists %v, and not %v: %v", m.ID, listed, served, err)
		}
	}
	return ""
}
