package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// buildCluster builds a program from testdata/cluster/app.go and the named files beside it.
func (s source) buildCluster(t *testing.T, names ...string) string {
	dir := testdata(t, "cluster")
	files, module := []string{filepath.Join(dir, "app.go")}, "."
	if slices.Contains(names, "process") {
		module = "contrib/pebblestate"
	}
	for _, name := range names {
		files = append(files, filepath.Join(dir, name+".go"))
	}
	return s.compile(t, module, "cluster-"+strings.Join(names, "-"), files...)
}

// TestLongClusterStored continues from the golden directories of each release's cluster.
// testdata/cluster/stored.go says what is in them.
func TestLongClusterStored(t *testing.T) {
	long(t)
	if r := release(*record); r != "" {
		dir := t.TempDir()
		stored(r.source(t).buildCluster(t, "stored")).run(t, "write", dir)
		pack(t, dir, r.create(t, "cluster.tar.gz"))
	}
	current := stored(checkout(t).buildCluster(t, "stored"))
	eachRelease(t, "cluster.tar.gz", func(t *testing.T, r release) {
		dir := unpack(t, r.file("cluster.tar.gz"))
		current.run(t, "continue", dir, "0")
		current.run(t, "continue", dir, "1")
	})
}

// TestLongClusterOnDiskStored continues from the golden directories of each release's cluster with states on disk. Then
// the last release takes them back. testdata/typed/stored_cluster.go says what is in them.
func TestLongClusterOnDiskStored(t *testing.T) {
	long(t)
	continueTyped(t, "cluster-disk.tar.gz", "stored_cluster", "stored_steps", "options", "atomic", "devices")
}

// TestLongUpgradeOfACluster takes a typed cluster from the last release to this checkout, under load and one process at a
// time. Half way it is operated under a directory leader of each version, and rolled back. With --hold-version all
// processes are then upgraded, and all go back. All processes but one keep their states on disk.
func TestLongUpgradeOfACluster(t *testing.T) {
	long(t)
	processes := newProcesses(t, 4)
	processes[2].args = append(processes[2].args, "--typed-state=memory")
	build := func(name string, s source) version {
		return version{name, s.buildCluster(t, "process"), s.build(t, "cmd/raftctl")}
	}
	(&site{t: t, old: build("old", lastRelease.source(t)), new: build("new", checkout(t)),
		processes: processes, tenants: map[string]*upgrade{}}).run()
}

// site is the processes of a cluster, and its tenants by name.
type site struct {
	t         *testing.T
	old, new  version
	processes []*process
	tenants   map[string]*upgrade
}

func (s *site) run() {
	a, b, c, d := s.processes[0], s.processes[1], s.processes[2], s.processes[3]
	for _, p := range s.processes[:3] {
		p.start(s.old)
	}
	operate(s.old, s.processes[:1], "bootstrap")
	for _, name := range []string{"busy", "idle", "reused"} {
		s.create(a, name)
	}
	busy := s.tenants["busy"]
	endLoad := busy.load("first", busy.members[:3])

	s.restart(a, s.new)
	for _, leader := range []*process{a, b} {
		s.leadDirectory(leader)
		s.reuseName(a, b)
		s.reuseName(b, a)
	}
	s.restart(b, s.new)
	s.leadDirectory(a)
	d.start(s.old)
	s.verify()
	operate(s.old, s.processes[:1], "drain", b.id, "--yes")
	operate(s.new, s.processes[2:3], "undrain", b.id)
	s.compareStates()
	endLoad()
	s.restoreBackup(s.old, s.new)
	s.restoreBackup(s.new, s.old)
	endLoad = busy.load("second", busy.members)

	s.restart(a, s.old)
	s.restart(b, s.old)
	s.reuseName(a, b)

	for _, p := range s.processes {
		p.args = append(p.args, "--hold-version=99")
		s.restart(p, s.new)
	}
	s.reuseName(c, d)
	for _, p := range s.processes {
		s.restart(p, s.old)
	}
	s.reuseName(d, a)
	s.compareStates()
	endLoad()
	endLoad = busy.load("third", busy.members)

	for _, p := range s.processes {
		p.kill()
		p.args = p.args[:len(p.args)-1]
	}
	for _, p := range s.processes {
		p.start(s.new)
	}
	s.verify()
	s.restart(b, s.old) // The directory has the same format in both versions.
	s.reuseName(b, a)
	s.reuseName(c, d)
	s.compareStates()
	endLoad()
}

func (s *site) must(p *process, method, tenant string) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint(method, " of ", tenant, " succeeds on ", p), func() error {
		_, err := (&member{p, tenant}).call(method, "/group")
		return err
	})
}

// create requires the tenant to be empty: its new clients expect 0.
func (s *site) create(p *process, name string) {
	s.must(p, "PUT", name)
	s.tenants[name] = &upgrade{t: s.t, members: membersOf(name, s.processes...)}
	s.tenants[name].begin()
}

func (s *site) verify() {
	for _, tenant := range s.tenants {
		tenant.verify()
	}
}

func (s *site) restart(p *process, v version) {
	s.t.Logf("%v restarts as %s", p, v.name)
	operate(v, []*process{p}, "members", "--check")
	p.shutDown()
	p.start(v)
	s.verify()
}

func (s *site) reuseName(deletes, creates *process) {
	s.t.Logf("%v deletes a tenant, and %v creates it again", deletes, creates)
	s.must(deletes, "DELETE", "reused")
	for _, m := range s.tenants["reused"].members {
		if m.running != nil {
			_, err := m.call("POST", "/counters/late")
			require.Error(s.t, err, "a write to a deleted tenant on %v", m)
		}
	}
	s.create(creates, "reused")
	s.verify()
}

func (s *site) leadDirectory(p *process) {
	s.t.Logf("%v leads the directory", p)
	eventually(s.t, fmt.Sprint(p, " leads the directory"), func() error {
		_, err := (&member{process: p}).call("POST", "/raft/directory/transfer?to="+p.id)
		return err
	})
}

func (s *site) compareStates() {
	for name := range s.tenants {
		operate(s.new, s.processes[:1], "verify", "--group", name)
	}
	for _, p := range s.processes {
		require.NotContains(s.t, strings.ToLower(p.running.Log()), "diverged", "in the log of %v", p)
	}
}

func (s *site) restoreBackup(saves, restores version) {
	s.t.Logf("raftctl (%s) restores a backup of raftctl (%s)", restores.name, saves.name)
	file := filepath.Join(s.t.TempDir(), "backup")
	operate(saves, s.processes[:1], "backup", file)
	for _, tenant := range s.tenants {
		tenant.must("a write", tenant.client("undone").write, tenant.members[0])
	}
	operate(restores, s.processes[:1], "restore", "--yes", file)
	for _, tenant := range s.tenants {
		for _, m := range tenant.members {
			tenant.must("a read", tenant.client("undone").read, m) // a new client expects 0
		}
	}
	s.verify()
}
