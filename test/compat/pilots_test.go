package compat

import (
	"testing"
)

// TestLongUpgradeOfAutopilots has machines of both versions found a group, and join it under a
// leader of the other version. Then each of them changes its version.
func TestLongUpgradeOfAutopilots(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "pilot")
	u := &upgrade{t: t, old: old, new: current, members: membersOf("", newProcesses(t, 5)...)}
	founders := u.members[:3]
	for i, v := range []version{u.old, u.new, u.old} {
		founders[i].start(v)
	}
	u.begin()
	endLoad := u.load("load", founders)
	for i, m := range u.members[3:] {
		leader := founders[i]
		t.Log(m.id, "joins under", leader)
		u.lead(leader)
		m.start(u.other(leader))
		u.verify()
	}
	for _, m := range u.members {
		u.restart(m, u.other(m))
	}
	endLoad()
	var all []*process // any of them may lead
	for _, m := range u.members {
		all = append(all, m.process)
	}
	operate(u.new, all, "members", "--check")
}
