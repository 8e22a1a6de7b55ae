package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// Retired machines that are only cut off go on serving a group that the others have deleted or replaced. This file
// checks lastCopiesAreKept for such a stranded group: the system never erases a write that the group has acknowledged
// after its deletion, and the health verdict names a machine that stores the write.

// stranded is a group that may have missed its deletion, as it was when a call began.
type stranded struct {
	*group
	// wasDeleted is true if the deletion had succeeded, or the name had gone to another group.
	wasDeleted bool
}

// strandedGroups returns the groups with this name that may have missed their deletion. It returns nil once the faults
// have been over for verdictDelay, because by then all groups must have learned of the deletion.
func (r *run) strandedGroups(name raft.GroupID) (list []stranded) {
	if !r.badLinks && len(r.away()) == 0 && time.Since(r.disturbed) > verdictDelay {
		return nil
	}
	for _, g := range r.groups {
		runs := func(m *machine) bool { return r.system.Member(m.ID, g.name) != nil }
		if g.missed && g.alias == name && slices.ContainsFunc(r.machines, runs) {
			list = append(list, stranded{g, g.deleted})
		}
	}
	return list
}

// closeStranded reports whether one of the groups may have answered the successful call c. If so, it ends the call, and
// takes it out of the record of its name, because the stranded group's history has forked from the name's.
func (r *run) closeStranded(c *call, groups []stranded) bool {
	at := slices.IndexFunc(groups, func(g stranded) bool {
		return len(c.items) == 0 || r.arrived[c.items[len(c.items)-1]] == g.group
	})
	if !r.Excuse(checkers.OldMajority, at >= 0) {
		return false
	}
	c.ended = r.now()
	r.judge.records[c.name] = filter(r.judge.records[c.name], func(other *call) bool { return other != c })
	r.judge.checkItems(r.judge.records[c.name], c)
	r.reportJudged()
	if g := groups[at]; c.kind == write && g.wasDeleted {
		for _, earlier := range g.lateWrites {
			if earlier.ended < c.began && !extends(c.items, earlier.items) {
				r.failf(nothingIsLost, "%v lacks items of %v", c, earlier)
			}
		}
		r.Counts["writes after a deletion"]++
		g.lateWrites = append(g.lateWrites, c)
	}
	return true
}

// checkLateWritesAreKept fails if all machines that have applied a late write have erased their replicas by themselves.
func (r *run) checkLateWritesAreKept() {
	for _, g := range r.groups {
		mayKeep := func(id raft.PeerID) bool {
			m := r.machine(id)
			return m.wiped || !m.up || r.directed.Directory(id) == nil || r.system.Holds(id, g.name)
		}
		for _, c := range g.lateWrites {
			if !slices.ContainsFunc(c.appliedOn, mayKeep) && !r.hasFailed(lastCopiesAreKept) {
				r.failf(lastCopiesAreKept, "%v came after the deletion of %s, and %v have erased it", c, g.name,
					c.appliedOn)
			}
		}
	}
}

// outliveDeletion deletes or replaces a group whose majority is on the retired machines of side, and writes through
// those machines. It often reconnects them afterwards, and checks that the writes are kept and reported.
func (r *run) outliveDeletion(g *group, side []*machine, d dice) {
	others := filter(r.machines, func(m *machine) bool { return m.runs() && !slices.Contains(side, m) })
	c := Command{Verb: Delete, Group: g.alias, From: pick(d, others).ID}
	if b := pick(d, r.backups); b != nil && d.oneIn(2) {
		c.Verb, c.Backup, c.source = Restore, b.archive, b
	}
	// A restore may take effect long before it returns, because the name stays reserved for a while.
	g.missed = true
	_ = r.execute(r.begin(c), 0) // execute checks the result
	r.pause(clientTimeout)
	r.askAll(write, side, g.alias)
	r.pause(clientTimeout)
	if len(g.lateWrites) == 0 || d.oneIn(3) {
		return
	}
	if d.oneIn(2) {
		r.halt(side[0], false)
		r.boot(side[0])
	}
	r.healLinks()
	reported := func() bool {
		var keepers []raft.PeerID
		r.unlocked(func() { keepers = r.directed.Keepers(c.From) })
		return slices.ContainsFunc(g.lateWrites[0].appliedOn,
			func(id raft.PeerID) bool { return slices.Contains(keepers, id) })
	}
	r.Counts["returns of the last copies"]++
	if !r.await(DeadAfter+3*verdictDelay, reported) {
		r.failf(lastCopiesAreKept, "the verdict names no machine that keeps %v", g.lateWrites[0])
		r.describe()
	}
}
