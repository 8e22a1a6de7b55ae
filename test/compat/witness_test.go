package compat

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// TestLongWitnessBesideARelease runs the last release that knows no witnesses: as a member, as the
// leader, and on data that lists one. Then it takes the way back of the upgrade notes.
func TestLongWitnessBesideARelease(t *testing.T) {
	long(t)
	withTypedCluster.skipIfOld(t)
	old, current := buildVersions(t, withTypedCluster, "member")
	dir := testdata(t, "service")
	witness := version{"witness", checkout(t).compile(t, ".", "witness",
		filepath.Join(dir, "service.go"), filepath.Join(dir, "witness.go")), current.raftctl}
	all := membersOf("", newProcesses(t, 4)...)
	u := &upgrade{t: t, old: old, new: current, members: all[:3]}
	a, b, c, w := all[0], all[1], all[2], all[3]
	a.start(current)
	b.start(current)
	c.start(old)
	w.start(witness)
	u.begin()

	add := []string{"add", w.id + "=" + w.addr, "--timeout", "2s"}
	u.lead(a)
	a.isRefused(current, "know no witnesses, and n3", append(add, "--witness")...)
	u.lead(c)
	a.isRefused(current, "invalid configuration", append(add, "--witness")...)
	c.isRefused(old, "n4 at "+w.addr+" has 0 of", add...)
	require.Zero(t, w.status().Log.Last, "the witness takes no entries as a full member")

	u.restart(c, current)
	a.operate(current, append(add, "--witness")...)
	u.verify()
	rollBack := func() {
		c.shutDown()
		c.refusesItsData(old)
		c.start(current)
		u.verify()
	}
	rollBack() // the log lists the witness
	snapshotTwice := func() {
		for range 2 {
			for range 8 { // more than the trailing entries
				u.verify()
			}
			for _, m := range u.members {
				m.operate(current, "snapshot")
			}
		}
	}
	snapshotTwice()
	rollBack() // the snapshot does

	a.operate(current, "remove", "--yes", w.id)
	w.shutDown()
	rollBack()
	snapshotTwice()
	for _, m := range u.members {
		u.restart(m, old)
	}
	u.lead(c)
}

// isRefused runs a version's raftctl against the member, which must fail, and say why.
func (m *member) isRefused(v version, why string, args ...string) {
	m.t.Helper()
	cmd := exec.CommandContext(m.t.Context(), v.raftctl, args...)
	cmd.Env = []string{"RAFTCTL_ADDR=http://" + m.http + "/raft"}
	out, err := cmd.CombinedOutput()
	require.Error(m.t, err, "%s", out)
	require.Contains(m.t, string(out), why)
}

// refusesItsData starts a version that must exit, because the data lists a witness.
func (p *process) refusesItsData(v version) {
	p.t.Helper()
	run := launch.Start(p.t, p.id+" ("+v.name+")", exec.Command(v.service, p.args...))
	require.Error(p.t, run.Wait())
	require.Contains(p.t, run.Log(), "has priority -1000")
}
