package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// A group is stranded if the cluster has deleted or replaced it, but it keeps running on partitioned machines that were
// declared permanently gone. This file checks that its acknowledged writes are never erased, and that the health report
// says where they are. Failures are reported under lastCopiesAreKept.

// stranded describes a group that may still be running because it has not learned of its own deletion. It is captured
// when a client's call begins.
type stranded struct {
	*group
	// wasDeleted is true if the group had already been deleted or replaced when the client's call began.
	wasDeleted bool
}

// strandedGroups returns the groups of this name that may have missed their deletion, and still be running. After a
// long enough time without faults, no group may still be unaware, so it returns nil.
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

// closeStranded reports whether one of the given groups may have answered c after being deleted. If so, it ends c and
// removes it from the recorded history, because an answer from a diverged state can't be compared with the others.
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

// checkLateWritesAreKept checks that a write survives on some replica, even if it was acknowledged by a group that had
// not yet learned of its deletion.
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

// outliveDeletion tests a group that keeps running after its deletion. The given machines hold g's majority, but are
// partitioned and were declared permanently gone. The test deletes or replaces g, and writes to it through those
// machines. If it then heals the partition, the writes must stay on disk and appear in the health report.
func (r *run) outliveDeletion(g *group, side []*machine, d dice) {
	others := filter(r.machines, func(m *machine) bool { return m.runs() && !slices.Contains(side, m) })
	c := Command{Verb: Delete, Group: g.alias, From: pick(d, others).ID}
	if b := pick(d, r.backups); b != nil && d.oneIn(2) {
		c.Verb, c.Backup, c.source = Restore, b.archive, b
	}
	// Record that g may miss its deletion or replacement, and keep running. Do so before the command starts, because a
	// restore can take effect long before it returns.
	g.missed = true
	// The error can be ignored, because r.execute itself checks the command's result.
	_ = r.execute(r.begin(c), 0)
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
