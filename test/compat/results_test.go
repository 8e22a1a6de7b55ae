package compat

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
)

// answers maps each kind of result in testdata/service/results.go to a pattern for the answer.
type answers map[string]string

func (a answers) except(others answers) answers {
	all := maps.Clone(a)
	maps.Copy(all, others)
	return all
}

// Each release answers retries from the results in the other's snapshots, and no command runs twice.
func TestLongUpgradeWithResults(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "results")
	u := &upgrade{t: t, old: old, new: current, members: membersOf("", newProcesses(t, 3)...)}
	for i, v := range []version{u.new, u.new, u.old} {
		u.members[i].start(v)
	}
	u.begin()
	a, b, c := u.members[0], u.members[1], u.members[2]
	send := func(m *member, round string, want answers) {
		for kind, pattern := range want {
			var got string
			eventually(t, "a write with a key succeeds", func() (err error) {
				got, err = m.call("POST", "/keys/"+kind+"-"+round)
				return err
			})
			require.Regexp(t, "^"+pattern+"$", got, "%s-%s on %v", kind, round, m)
			counter := u.client(kind + "-" + round)
			counter.least, counter.most = 1, 1
			for _, m := range u.members {
				u.must("a read", counter.read, m)
			}
		}
	}
	first := answers{
		"registered":   `main.registered\{\[a\] 1970-01-01 00:00:00 \+0000 UTC\}`,
		"unregistered": `main.unregistered\{\[a\]\}`,
		"sentinel":     "refused is=true as=false: empty",
		"wrapped":      "refused is=true as=false: queue: empty",
		"custom":       "refused is=false as=true: more than 7",
	}
	withoutTypes := first.except(answers{"unregistered": "lost", "custom": "refused is=false as=false: more than 7"})

	for _, m := range u.members {
		send(m, "1", first)
	}
	// A new process decodes a result once it has returned that type itself.
	u.catchUpBySnapshot(a, c)
	send(a, "1", withoutTypes)
	send(c, "2", first)
	send(a, "1", first)

	u.catchUpBySnapshot(c, b)
	send(c, "2", withoutTypes)
	send(b, "3", first)
	send(c, "2", first)
}
