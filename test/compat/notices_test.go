package compat

import (
	"fmt"
	"testing"
)

// TestLongMissedDeletion: a Host that was down learns of a deletion from the other version.
func TestLongMissedDeletion(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "host")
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
}
