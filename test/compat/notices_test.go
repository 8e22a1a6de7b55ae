package compat

import (
	"strings"
	"testing"
)

// TestLongDrainsAmongOlderHosts deletes a group and drains a Host that runs a release without
// notices, and takes a Host with notices back to that release.
func TestLongDrainsAmongOlderHosts(t *testing.T) {
	long(t)
	eachReleaseWithHosts(t, func(t *testing.T, r release) {
		old, current := buildVersions(t, r, "host")
		names := []string{"deleted", "kept"}
		f := &fleet{t: t, old: old, new: current, groups: map[string]*upgrade{},
			hosts: newProcesses(t, 5, "--groups", strings.Join(names, ","))}
		a, b, c, d, e := f.hosts[0], f.hosts[1], f.hosts[2], f.hosts[3], f.hosts[4]
		for h, v := range map[*process]version{a: current, b: current, c: old, d: current, e: old} {
			h.start(v)
		}
		for _, name := range names {
			f.groups[name] = &upgrade{t: t, old: old, new: current, members: membersOf(name, a, b, c)}
			f.groups[name].begin()
		}

		operate(current, f.hosts, "delete-group", "deleted", "--yes")
		delete(f.groups, "deleted")
		f.verify()

		operate(current, f.hosts, "drain", c.id, "--yes")
		f.groups["kept"].members[2].process = d
		f.restart(a, old)
		f.restart(a, current)
		operate(current, f.hosts, "drain", a.id, "--yes") // c is the first of the emptiest
		f.groups["kept"].members[0].process = e
		f.verify()
	})
}
