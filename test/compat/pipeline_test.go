package compat

import (
	"crypto/rand"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	firstSeed    = flag.Uint64("from", 9, "the first seed of TestLongUpgradeOfBulkRoutes")
	bulkSeeds    = flag.Uint64("bulk-seeds", 1, "how many seeds TestLongUpgradeOfBulkRoutes plays")
	bulkRestarts = flag.Int("bulk-restarts", 4, "how many upgrades and rollbacks each of those seeds draws after its first two upgrades")
)

// TestLongUpgradeOfBulkRoutes upgrades and rolls back the members of testdata/keyless, while imports with failed rows await their
// retries. A seed draws the order of restarts, leaders, failing rows and retries. Beside the last release, a pipeline without a
// key is refused, and leaves the way back open.
func TestLongUpgradeOfBulkRoutes(t *testing.T) {
	long(t)
	old, current := keylessVersions(t)
	for i := range *bulkSeeds {
		t.Run(fmt.Sprint("seed=", *firstSeed+i), func(t *testing.T) {
			h := newImportHistory(startKeyless(t, old, current), *firstSeed+i)
			order := h.chance.Perm(len(h.members))
			h.restartBetweenAttempts(h.members[order[0]])
			h.restartBetweenAttempts(h.members[order[1]])
			h.requireNoPipeline(h.members[order[0]], h.members[order[2]])

			for range *bulkRestarts {
				if h.chance.IntN(3) == 0 {
					h.lead(h.drawMember())
				}
				h.restartBetweenAttempts(h.drawMember())
			}
			h.finishImports()
			h.compareStates()
			t.Logf("%+v", h.seen)
			if ownFlags() == "" {
				counts := []int{h.seen.acrossUpgrade, h.seen.acrossRollback, h.seen.unmatched, h.seen.heldBack}
				require.NotContains(t, counts, 0, "the default seed must reach each case")
			}

			h.requirePipelinesAfterUpgrade()
		})
	}
}

func (g *keyless) lead(m *member) {
	g.t.Logf("%v becomes the leader", m)
	g.operate(m, "transfer", m.id)
}

// requireNoPipeline requires that each leader refuses a pipeline through an upgraded member, and names the only old one.
func (g *keyless) requireNoPipeline(upgraded, old *member) {
	for _, leader := range g.members {
		advice := "upgrade " + old.id
		if leader == old {
			advice = "upgrade the leader " + old.id
		}
		g.lead(leader)
		eventually(g.t, "a pipeline is refused", func() error {
			err := g.post(upgraded, "/pipelines/refused", "", false)
			require.Error(g.t, err)
			if !strings.Contains(err.Error(), advice) {
				return err
			}
			return nil
		})
	}
	require.Empty(g.t, g.ledger(upgraded).rows("refused"))
}

func (g *keyless) requirePipelinesAfterUpgrade() {
	for _, m := range g.members {
		if m.version == g.old {
			g.replace(m, g.new)
		}
	}
	for _, m := range g.members {
		var name string
		eventually(g.t, "a pipeline succeeds", func() error {
			name = rand.Text()
			return g.post(m, "/pipelines/"+name, "", false)
		})
		require.Equal(g.t, allRows, g.ledger(m).rows(name))
	}
}
