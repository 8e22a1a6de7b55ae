package compat

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongRecoveryDuringAnUpgrade recovers each of two survivors, of which one runs the last release. The longer log must win,
// and two equal logs must elect a leader.
func TestLongRecoveryDuringAnUpgrade(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "member")
	for name, test := range map[string]struct {
		first, second version
		secondLags    bool
	}{"equal logs": {old, current, false}, "the old log is longer": {old, current, true}, "the new log is longer": {current, old, true}} {
		t.Run(name, func(t *testing.T) {
			members := membersOf("", newProcesses(t, 3)...)
			u := &upgrade{t: t, old: old, new: current, members: members}
			first, second, lost := members[0], members[1], members[2]
			first.start(test.first)
			second.start(test.second)
			lost.start(old)
			u.begin()
			u.lead(lost)
			u.verify()
			if test.secondLags {
				second.kill()
				u.must("a write", u.plain.write, first)
			}
			lost.kill()
			for _, m := range members[:2] {
				if m.running != nil {
					m.kill()
				}
			}

			for _, m := range members[:2] {
				out, err := exec.Command(m.version.raftctl, "dir", "recover", m.args[slices.Index(m.args, "--dir")+1], "--yes",
					"--voter", fmt.Sprint(first.id, "=", first.addr), "--voter", fmt.Sprint(second.id, "=", second.addr)).CombinedOutput()
				require.NoError(t, err, "%s", out)
			}
			second.start(test.second)
			first.start(test.first)

			u.verify()
		})
	}
}
