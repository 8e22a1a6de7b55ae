package compat

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongTooOldMemberIsRefused lets a sole voter add an empty learner, so that the voter dials. Whichever of the two runs
// release 15, the other must log the step, and the learner must get no entry.
func TestLongTooOldMemberIsRefused(t *testing.T) {
	long(t)
	current := checkout(t).serviceVersion(t, "new", "member")
	tooOld := version{name: "release 15", service: release15.source(t).buildService(t, "member")}
	for name, versions := range map[string][2]version{"old dials new": {tooOld, current}, "new dials old": {current, tooOld}} {
		t.Run(name, func(t *testing.T) {
			members := membersOf("", newProcesses(t, 3)[:2]...)
			voter, learner := members[0], members[1]
			var refuses *member
			for i, m := range members {
				m.args = append(m.args, "--peers", voter.id+"="+voter.addr)
				m.start(versions[i])
				m.status()
				if m.version == current {
					refuses = m
				}
			}

			eventually(t, refuses.String()+" logs the step", func() error {
				add := exec.CommandContext(t.Context(), current.raftctl, "add", "--learner", learner.id+"="+learner.addr, "--timeout", "2s")
				add.Env = []string{"RAFTCTL_ADDR=http://" + voter.http + "/raft"}
				// The command may succeed or fail, because a learner need not be reachable.
				out, _ := add.CombinedOutput()
				if !strings.Contains(refuses.running.Log(), "through release 16") {
					return errors.New("it has not, and raftctl prints: " + string(out))
				}
				return nil
			})
			require.Zero(t, learner.status().Log.Last, "the last index of %v", learner)
		})
	}
}
