package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongUpgradeThatOptsInToAtomic takes a typed service under load from release 7 to a program with typed.Atomic. A
// member of release 7 would stop at an atomic command, so none may be appended while such a member is left.
func TestLongUpgradeThatOptsInToAtomic(t *testing.T) {
	long(t)
	g := startTypedGroup(t, withWitnesses.source(t).typedVersion(t, "old", "options"), checkout(t).typedVersion(t, "new", "atomic"))
	a, b := g.members[0], g.members[1]
	endLoad := g.load("load", g.members)

	g.restart(a, g.new)
	g.verifyEffectsUnder(a)
	g.verifyEffectsUnder(b)
	g.restart(a, g.old) // a canary can go back
	g.restart(a, g.new)
	g.catchUpBySnapshot(b, a)
	g.compareStates()

	g.restart(b, g.new)
	g.verifyEffectsUnder(b) // the witness still runs release 7
	g.restart(g.witness, g.new)
	for _, m := range g.members {
		m.expectedLine = "command=slip argument=true"
		for path, want := range map[string]string{"/slips": "it has slipped", "/slips?panic=true": `"slip" would panic`} {
			g.must("a slip", func(m *member) error {
				if _, err := m.call("POST", path); err == nil || !strings.Contains(err.Error(), want) {
					return fmt.Errorf("the answer is %v, and not %q", err, want)
				}
				return nil
			}, m)
		}
	}
	for _, m := range g.members {
		m.kill() // it replays entries from before and after the upgrade
		m.start(g.new)
		g.must("a read", func(m *member) error {
			counter, err := m.call("GET", "/counters/slips")
			if err == nil {
				require.True(t, strings.HasPrefix(counter, "0 "), "the slips have left the counter at %s", counter)
			}
			return err
		}, m)
	}
	endLoad()
	g.verifyEffects()
	g.compareStates()
}
