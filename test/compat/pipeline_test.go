package compat

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongUpgradeOfBulkRoutes upgrades testdata/keyless and rolls it back, while imports with a failed row await their retries.
// Beside the last release, a pipeline is refused, and leaves the way back open.
func TestLongUpgradeOfBulkRoutes(t *testing.T) {
	long(t)
	old, current := keylessVersions(t)
	g := startKeyless(t, old, current)
	a, b, c := g.members[0], g.members[1], g.members[2]
	for _, m := range []*member{a, b} {
		// The last release goes on after the failed row, so no retry can be matched.
		name := g.failImport(m, "0 1 3 4")
		g.replace(m, current)
		g.requireRefusal(m, "/imports/"+name, name, "went on after one of its commands had failed")
		require.Equal(t, "0 1 3 4", g.rows(m, name))
	}
	for leader, advice := range map[*member]string{a: "upgrade n3", b: "upgrade n3", c: "upgrade the leader n3"} {
		g.operate(leader, "transfer", leader.id)
		g.requireRefusal(a, "/pipelines/refused", "", advice)
	}
	require.Empty(t, g.rows(a, "refused"))

	g.replace(c, current)
	for _, m := range g.members {
		name := g.failImport(m, "0 1")
		g.replace(m, old)
		eventually(t, "a retry completes the import", func() error { return g.post(m, "/imports/"+name, name, true) })
		require.Equal(t, "0 1 2 3 4", g.rows(m, name))
	}
	g.compareStates()

	for _, m := range g.members {
		g.replace(m, current)
	}
	for _, m := range g.members {
		var name string
		eventually(t, "a pipeline succeeds", func() error {
			name = rand.Text()
			return g.post(m, "/pipelines/"+name, "", false)
		})
		require.Equal(t, "0 1 2 3 4", g.rows(m, name))
	}
}

// failImport returns the name of an import whose first attempt has had no time for row 2, and has applied the given rows.
func (g *keyless) failImport(m *member, want string) (name string) {
	eventually(g.t, "only one row fails", func() error {
		name = rand.Text()
		require.Error(g.t, g.post(m, "/imports/"+name+"?fail=2", name, false))
		if got := g.rows(m, name); got != want {
			return fmt.Errorf("the rows are %q", got)
		}
		return nil
	})
	return name
}

func (g *keyless) requireRefusal(m *member, path, key, text string) {
	eventually(g.t, "a request is refused", func() error {
		err := g.post(m, path, key, key != "")
		require.Error(g.t, err)
		if !strings.Contains(err.Error(), text) {
			return err
		}
		return nil
	})
}

// rows returns the numbers of an import's rows, each as often as it was applied.
func (g *keyless) rows(m *member, name string) string {
	counts, rows := g.ledger(m).Counts, ""
	for i := range 5 {
		rows += strings.Repeat(fmt.Sprint(i, " "), counts[fmt.Sprint(name, "/", i)])
	}
	return strings.TrimSpace(rows)
}
