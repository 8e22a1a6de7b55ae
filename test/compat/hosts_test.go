package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongUpgradeOfHosts is TestLongUpgrade for processes with many groups. While the versions are
// mixed, groups sleep, and replicas move to a Host of the other version, and back.
func TestLongUpgradeOfHosts(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "host")
	names := []string{"busy", "idle", "x", "y"}
	f := &fleet{t: t, old: old, new: current, groups: map[string]*upgrade{},
		hosts: newProcesses(t, 4, "--groups", strings.Join(names, ","))}
	for _, name := range names {
		members := membersOf(name, f.hosts[:3]...)
		f.groups[name] = &upgrade{t: t, old: old, new: current, members: members}
	}
	f.run()
}

// fleet is some Hosts, and their groups by name.
type fleet struct {
	t        *testing.T
	old, new version
	hosts    []*process
	groups   map[string]*upgrade
}

func (f *fleet) run() {
	a, b, c, d := f.hosts[0], f.hosts[1], f.hosts[2], f.hosts[3]
	for _, h := range f.hosts {
		h.start(f.old)
	}
	for _, g := range f.groups {
		g.begin()
	}
	busy := f.groups["busy"]
	endLoad := busy.load("first", busy.members)

	f.restart(a, f.new)
	busy.catchUpBySnapshot(busy.members[0], busy.members[1])
	busy.catchUpBySnapshot(busy.members[1], busy.members[0])
	f.crashAsleep(a)
	f.crashAsleep(b) // the two versions need each other's votes

	// Each version leaves a tombstone, and reads that of the other.
	f.move(f.old, "x", a, d)
	f.move(f.new, "y", b, d)
	f.restart(a, f.old)
	f.restart(b, f.new)
	f.move(f.new, "x", d, a)
	f.move(f.old, "y", d, b)
	endLoad()
	f.restoreBackup(f.old, f.new)
	f.restoreBackup(f.new, f.old)
	endLoad = busy.load("second", busy.members)

	for _, h := range []*process{a, c, d} {
		f.restart(h, f.new)
	}
	f.move(f.new, "x", c, d) // for a while only new Hosts run
	f.crashAsleep(c)
	for _, h := range f.hosts {
		h.kill()
	}
	for _, h := range f.hosts {
		h.start(f.new)
	}
	f.verify()

	for _, h := range f.hosts {
		f.restart(h, f.old)
	}
	f.move(f.old, "x", d, c)
	endLoad()
}

// groupRow is what a Host says about one of its groups. Asking does not wake the group.
type groupRow struct {
	Group, Leader string
	Sleeping      bool
}

func (f *fleet) rows(h *process) map[string]groupRow {
	var list struct{ Groups []groupRow }
	eventually(f.t, h.id+" answers", func() error {
		text, err := (&member{process: h}).call("GET", "/raft/groups")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &list)
	})
	rows := map[string]groupRow{}
	for _, row := range list.Groups {
		rows[row.Group] = row
	}
	return rows
}

// verify requires every replica to serve, and no Host to have any other.
func (f *fleet) verify() {
	want := map[*process][]string{}
	for name, g := range f.groups {
		g.verify()
		for _, m := range g.members {
			want[m.process] = append(want[m.process], name)
		}
	}
	for _, h := range f.hosts {
		require.ElementsMatch(f.t, want[h], slices.Collect(maps.Keys(f.rows(h))), "groups of %v", h)
	}
}

// restart is a step of a rolling restart, as docs/operate/ROUTINE_TASKS.md describes it.
func (f *fleet) restart(h *process, v version) {
	f.t.Logf("%v restarts as %s", h, v.name)
	operate(h.version, f.hosts, "members", "--check")
	h.shutDown()
	h.start(v)
	f.verify()
}

// crashAsleep kills the leader of a sleeping group, which must elect another without being called.
func (f *fleet) crashAsleep(leader *process) {
	f.t.Logf("%v leads a sleeping group, and is killed", leader)
	idle := f.groups["idle"]
	eventually(f.t, "the group sleeps", func() error {
		for _, m := range idle.members {
			switch row := f.rows(m.process)["idle"]; {
			case row.Leader != leader.id:
				m.operate(idle.other(m), "transfer", leader.id)
				fallthrough
			case !row.Sleeping:
				return fmt.Errorf("%v has %+v", m, row)
			}
		}
		return nil
	})
	leader.kill()
	for _, m := range idle.members {
		if m.process == leader {
			continue
		}
		eventually(f.t, "the group has another leader", func() error {
			if row := f.rows(m.process)["idle"]; row.Leader == "" || row.Leader == leader.id {
				return fmt.Errorf("%v has %+v", m, row)
			}
			return nil
		})
	}
	leader.start(leader.version)
	f.verify()
}

func (f *fleet) move(raftctl version, group string, from, to *process) {
	f.t.Logf("raftctl (%s) moves %s from %v to %v", raftctl.name, group, from, to)
	operate(raftctl, f.hosts, "move-replica", "--yes", group, from.id, to.id)
	for _, m := range f.groups[group].members {
		if m.process == from {
			m.process = to
		}
	}
	f.verify()
}

func (f *fleet) restoreBackup(saves, restores version) {
	f.t.Logf("raftctl (%s) restores a backup of raftctl (%s)", restores.name, saves.name)
	file := filepath.Join(f.t.TempDir(), "backup")
	operate(saves, f.hosts, "backup", file)
	for _, g := range f.groups {
		g.must("a write", g.client("undone").write, g.members[0])
	}
	operate(restores, f.hosts, "restore", "--yes", file)
	for _, g := range f.groups {
		for _, m := range g.members {
			g.must("a read", g.client("undone").read, m) // a new client expects 0
		}
	}
	f.verify()
}
