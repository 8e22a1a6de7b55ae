package history

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// This file injects disasters into a self-managing cluster ([Directed]), and recovers as an operator would, while the
// clients keep running.

// lastCopiesAreKept names the check that a machine keeps its data after a forced recovery has excluded it. It may have
// the only copy of acknowledged writes, so only an operator may wipe it. See also check_kept.go.
const lastCopiesAreKept = "the last copies are kept"

// MovedOntoLostMachines is the key in Result.Counts for the groups that have lost their majority only because a move
// went on during the disaster.
const MovedOntoLostMachines = "groups that were moved onto lost machines"

// loseMajority takes down most or all voters of a group, and then recovers or replaces the group. A survivor may have
// missed writes, or even its own removal. Sometimes the lost machines return afterwards.
func (r *run) loseMajority(d dice) bool {
	if !r.settle() || len(r.live()) == 0 {
		return false
	}
	g, behind := r.pickTarget(d)
	r.backUp(r.someName(d), d)
	total := d.oneIn(4)
	if len(filter(r.machines, (*machine).serves)) <= r.Voters {
		r.add(behind.Zone, d)
		r.awaitProbes()
	}
	if !total && !d.oneIn(6) {
		r.halt(behind, false)
		r.pause(3 * time.Second)
		for range 1 + d.IntN(60) {
			r.ask(write, g.alias, r.anywhere(d))
		}
		if !d.oneIn(3) && r.await(DeadAfter+verdictDelay, func() bool { return !g.lists(behind.ID) }) {
			r.pause(3 * time.Second)
		}
	}
	lost := filter(r.machines, func(m *machine) bool {
		return !m.gone && g.conf.IsVoter(m.ID) && (m != behind || total)
	})
	r.observe()
	losesMajority := func(g *group) bool { return !r.keepsMajority(g, false, lost) }
	hit := filter(r.live(), losesMajority)
	before := r.lastStates(hit)
	ended := r.allowDataLoss(hit)
	for _, m := range lost {
		r.decommission(m, false)
	}
	r.pause(d.upTo(3 * time.Second))
	survivors := filter(r.machines, (*machine).exists)
	for _, m := range survivors {
		r.halt(m, true)
	}
	// The machines are lost one by one. Meanwhile a move can put the majority of another group on them.
	moved := filter(r.live(), losesMajority)
	r.Counts[MovedOntoLostMachines] += len(moved)
	maps.Copy(before, r.lastStates(moved))
	endedForMoved := r.allowDataLoss(moved)
	hit = append(hit, moved...)

	recovered := r.recoverSurvivors(survivors, hit)
	r.addMissingMachines()
	if len(r.Failures) > 0 {
		return false
	}
	if d.oneIn(2) {
		r.addMachine(d)
	}
	r.retireGone()
	r.discardPassedOver(recovered)
	for _, g := range filter(hit, func(g *group) bool { return !slices.Contains(recovered, g) }) {
		r.replaceLostGroup(g, d)
	}
	ended()
	endedForMoved()
	if !d.oneIn(3) && r.settle() {
		r.checkServed(filter(r.machines, (*machine).serves))
		r.returnGivenUp(lost, recovered, before)
	}
	return true
}

// lastStates returns each group's acknowledged writes so far.
func (r *run) lastStates(groups []*group) map[*group][]int {
	states, now := map[*group][]int{}, r.now()
	for _, g := range groups {
		states[g] = r.judge.records[g.alias].acknowledged(&call{began: now, ended: now})
	}
	return states
}

// allowDataLoss tells the checkers that the groups may lose acknowledged writes, until end is called.
func (r *run) allowDataLoss(groups []*group) (end func()) {
	var calls []*call
	for _, g := range groups {
		g.doomed, calls = true, append(calls, r.open(recovery, g.alias, ""))
	}
	return func() {
		for _, c := range calls {
			r.close(c, nil)
		}
	}
}

// recoverSurvivors forces a recovery on the stopped survivors, and starts them. It returns those of the given groups
// that were recovered.
func (r *run) recoverSurvivors(survivors []*machine, hit []*group) []*group {
	// Find the machines whose application is too old for one of their groups, to upgrade them below. The recovery may
	// keep such a machine as a member, because it can have the longest log.
	outdated := filter(survivors, func(m *machine) bool {
		return slices.ContainsFunc(hit, func(g *group) bool {
			return g.conf.Version > m.Version && (g.lists(m.ID) || r.system.Holds(m.ID, g.name))
		})
	})
	var recovered []raft.GroupID
	var err error
	r.unlocked(func() { recovered, err = r.directed.Recover(ids(survivors)) })
	r.logf("recover %v on %v", recovered, ids(survivors))
	if err != nil {
		r.failf(everythingEnds, "the recovery has failed: %v", err)
	}
	for _, m := range outdated {
		r.install(m, newVersion)
	}
	r.restore(survivors)
	return filter(hit, func(g *group) bool { return slices.Contains(recovered, g.name) })
}

// discardPassedOver deletes the replicas that a forced recovery has excluded from their group. It skips stopped
// machines.
func (r *run) discardPassedOver(recovered []*group) {
	r.observe()
	for _, g := range recovered {
		var latest raft.Configuration
		for _, m := range filter(r.machines, (*machine).runs) {
			if c := m.holdings[g].conf; newer(&c, &latest) {
				latest = c
			}
		}
		for _, m := range filter(r.machines, (*machine).runs) {
			h, holds := m.holdings[g]
			_, member := latest.Peer(m.ID)
			if r.Excuse(checkers.OtherSide, holds && !member && h.conf.Recovery != latest.Recovery) {
				// Stop tracking the replica, so that the checks don't mistake the operator's deletion for one by the
				// system.
				delete(r.states, replica{m.ID, g.name})
				_ = r.execute(r.begin(Command{Verb: Discard, From: m.ID, Replica: g.name}), 0)
			}
		}
	}
}

func (r *run) retireGone() {
	gone := func(m *machine) bool { return m.gone && !m.retiredForSure }
	for _, m := range filter(r.machines, gone) {
		r.drainAside(Retire, m)
	}
}

// drainAside starts, in the background, the command v that moves all replicas off machine m.
func (r *run) drainAside(v Verb, m *machine) {
	c := r.begin(Command{Verb: v, From: m.ID})
	// The error can be ignored, because r.execute itself checks the command's result.
	r.spawn(func() { _ = r.execute(c, 0) })
}

// replaceLostGroup deletes a group that has lost all its voters. It then restores the group from a backup, or creates
// it empty if there is none.
func (r *run) replaceLostGroup(g *group, d dice) {
	if !r.retryCommand(Command{Verb: Delete, Group: g.alias}, 5, d) {
		r.failf(everythingEnds, "%s has lost all its voters, and can't be deleted", g.name)
		r.describe()
		return
	}
	c := Command{Verb: Create, Group: g.alias}
	if b := pick(d, filter(r.backups, func(b *call) bool { return b.name == g.alias })); b != nil {
		c.Verb, c.Backup, c.source = Restore, b.archive, b
	}
	r.retryCommand(c, 1, d)
}

// returnGivenUp temporarily restarts the machines that a forced recovery has excluded. It checks that they don't delete
// the only copies of acknowledged writes.
func (r *run) returnGivenUp(lost []*machine, recovered []*group, before map[*group][]int) {
	now := r.lastStates(recovered)
	// Tell the checkers to expect a split brain: the returning machines may form a majority of the configuration from
	// before the forced recovery.
	r.Excuse(checkers.OldMajority, true)
	defer r.allowDataLoss(recovered)()
	for _, m := range lost {
		r.boot(m)
	}
	r.pause(DeadAfter + verdictDelay)
	for _, g := range filter(recovered, func(g *group) bool { return !extends(now[g], before[g]) }) {
		r.Counts["returns of the last copies"]++
		if !slices.ContainsFunc(lost, func(m *machine) bool { return r.system.Holds(m.ID, g.name) }) {
			r.failf(lastCopiesAreKept, "only %v had all of %v, and they have deleted %s, which has %v",
				ids(lost), before[g], g.name, now[g])
		}
	}
	for _, m := range lost {
		r.halt(m, true)
	}
}

// loseDirectory wipes the directory group, but not the groups that it lists, and bootstraps an empty one.
// Clients then try to reuse the groups' names before the operator has registered the groups again.
func (r *run) loseDirectory(d dice) bool {
	if !r.settle() {
		return false
	}
	all := filter(r.machines, (*machine).exists)
	remains := filter(r.groups, func(g *group) bool {
		holds := func(m *machine) bool { return r.system.Holds(m.ID, g.name) }
		reused := func(other *group) bool { return other.alias == g.alias }
		return g.deleted && slices.ContainsFunc(all, holds) && !slices.ContainsFunc(r.live(), reused)
	})
	for _, m := range all {
		r.halt(m, d.oneIn(2))
	}
	r.logf("the directory is lost")
	for _, m := range all {
		r.directed.WipeDirectory(m.ID)
	}
	r.restore(all)
	r.foundDirectory()
	r.pause(d.upTo(verdictDelay))
	for _, g := range r.live() {
		if d.oneIn(2) {
			r.startCommandAnywhere(Command{Verb: Create, Group: g.alias}, d)
		}
	}
	r.pause(d.upTo(verdictDelay))
	adopted := r.retryCommand(Command{Verb: Adopt}, 3, d)
	if r.Excuse(checkers.StaleAfterDeletion, len(remains) > 0) {
		for _, g := range remains {
			r.retryCommand(Command{Verb: Delete, Group: g.alias}, 1, d)
		}
	}
	return adopted
}
