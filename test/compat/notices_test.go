package compat

import (
	"fmt"
	"strings"
	"testing"
)

// TestLongDrainsAmongOlderHosts deletes a group and drains a Host that runs a release without
// notices, and takes a Host with notices back to that release.
func TestLongDrainsAmongOlderHosts(t *testing.T) {
	long(t)
	withHosts.skipIfOld(t)
	old, current := buildVersions(t, withHosts, "host")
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
}

// TestLongMissedDeletion: a Host that was down learns of a deletion from the other version.
func TestLongMissedDeletion(t *testing.T) {
	long(t)
	recentReleases(t, withNotices, func(t *testing.T, r release) {
		old, current := buildVersions(t, r, "host")
		for _, v := range [][2]version{{old, current}, {current, old}} {
			teller, asker := v[0], v[1]
			f := &fleet{t: t, hosts: newProcesses(t, 3, "--groups", "deleted,kept")}
			late := f.hosts[2]
			f.hosts[0].start(teller)
			f.hosts[1].start(teller)
			late.start(asker)
			deleted := &upgrade{t: t, members: membersOf("deleted", f.hosts...)}
			deleted.begin()
			deleted.verify()

			late.shutDown()
			operate(asker, f.hosts[:2], "delete-group", "deleted", "--yes")
			late.start(asker)
			eventually(t, fmt.Sprint(late, " has deleted its replica"), func() error {
				if rows := f.rows(late); len(rows) != 1 || rows["kept"].Group == "" {
					return fmt.Errorf("it has %+v", rows)
				}
				return nil
			})
			for _, h := range f.hosts {
				h.shutDown()
			}
		}
	})
}
