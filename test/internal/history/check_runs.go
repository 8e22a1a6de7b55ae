package history

import (
	"errors"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// membersRun requires that no member fails unless the history makes it panic, and that every machine boots unless its
// program is too old for a group. A machine that was rolled back to the old version must still boot, provided that it
// has always shared a group with a machine that was not upgraded.
const membersRun = "members run"

// trackUpgrades clears mayRevert on the machines that can no longer be rolled back safely. It is called when a machine
// is upgraded, when a group is deleted, and for each committed configuration.
func (r *run) trackUpgrades(changed *group, before *raft.Configuration) {
	lags := func(p raft.Peer) bool { return !r.machine(p.ID).upgraded }
	for _, m := range r.machines {
		m.mayRevert = m.mayRevert && slices.ContainsFunc(r.live(), func(g *group) bool {
			return g.lists(m.ID) && slices.ContainsFunc(g.conf.Members(), lags)
		})
	}
	if changed != nil && changed.conf.Version == newVersion { // the group's version may have risen before the new member joined
		for _, p := range without(changed.conf.Members(), before.Members()) {
			r.machine(p.ID).mayRevert = false
		}
	}
}

func (r *run) checkRuns(m *machine, err error) {
	tooOld := errors.Is(err, raft.ErrVersion) && m.Version == oldVersion && !m.mayRevert
	if err != nil && !tooOld && !strings.Contains(err.Error(), plannedPanic) {
		r.failf(membersRun, "%s: %v", m.ID, err)
	}
}

func (r *run) checkMembersRun(m *machine) {
	for _, g := range r.live() {
		if n := r.system.Member(m.ID, g.name); n != nil {
			r.checkRuns(m, n.Status().Fault)
		}
	}
}
