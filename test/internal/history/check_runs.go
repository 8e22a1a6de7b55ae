package history

import (
	"errors"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// Every member runs. None fails unless the history makes it panic, and every machine boots, unless
// its program is too old for a group. And that is never so after a rollback, as long as the machine
// has shared a group with one that has not been upgraded.
const membersRun = "members run"

// trackUpgrades notes who has lost the way back. It is called when a machine is upgraded or a group
// is deleted, and with each committed configuration of a group.
func (r *run) trackUpgrades(changed *group, before *raft.Configuration) {
	lags := func(p raft.Peer) bool { return !r.machine(p.ID).upgraded }
	for _, m := range r.machines {
		m.mayRevert = m.mayRevert && slices.ContainsFunc(r.live(), func(g *group) bool {
			return g.lists(m.ID) && slices.ContainsFunc(g.conf.Members(), lags)
		})
	}
	if changed != nil && changed.conf.Version == newVersion { // it may have risen before it came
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
