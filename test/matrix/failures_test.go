package matrix

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// everFailed has the cells that have found a fault, as regular expressions for whole names. Every commit plays them.
var everFailed = []string{
	// The snapshot does not fit on the target of a move.
	`(hosts|cluster)/(replace-dead|drain)/full@newcomer`,
	`cluster/(drain-dead|replace-dead-late)/full@newcomer`,
	// The disk of the target fills up after the copy.
	`(hosts|cluster)-begins/drain/full@newcomer`,
	// The state machine of the target hangs.
	`cluster/(replace-dead|replace-dead-late|drain|drain-dead)/hung@newcomer`,
	`cluster-(five|disk|begins)/(replace-dead|drain|drain-dead)/hung@newcomer`,
	// The leader can't store the record of a member that it removes.
	`pilot(-five|-begins)?/(replace-dead|replace-dead-late|leave|leave-leader)/no-space@(leader|voters)`,
	`cluster(-five)?/drain-dead/(no-space@(leader|voters)|full@leader)`,
	`cluster-disk/drain-dead/full@leader`,
	// A dead process is drained while its groups refuse commands.
	`cluster/drain-dead/full@(bystander|voters)`,
	`cluster-five/drain-dead/full@voters`,
	// One voter hangs, and another one is dead.
	`cluster/replace-dead-late/hung@leader`,
	// A dead voter is replaced by a learner that never draws level.
	`(pilot|hosts|hosts-five)/replace-dead(-late)?/saturated`,
	// A backup does not fit.
	`node/restore/(full|no-space)@.*`,
}

// unmended has the cells that are skipped, because they show a fault that is not mended yet.
var unmended = []struct{ cells, reason string }{}

func pastFailures() []cell { return cellsMatching("^(" + strings.Join(everFailed, "|") + ")$") }

// whyUnmended returns the empty string for a cell that should pass.
func whyUnmended(c cell) string {
	for _, u := range unmended {
		if chooser(u.cells)(c.name()) {
			return u.reason
		}
	}
	return ""
}

func TestListedCellsExist(t *testing.T) {
	patterns := slices.Clone(everFailed)
	for _, u := range unmended {
		patterns = append(patterns, u.cells)
	}
	for _, p := range patterns {
		assert.NotEmpty(t, cellsMatching("^("+p+")$"), "no cell matches %s", p)
	}
}

func TestEveryRowIsPlayed(t *testing.T) {
	names := map[string]bool{}
	for _, c := range allCells() {
		assert.False(t, names[c.name()], "two cells are named %s", c.name())
		names[c.name()] = true
	}
	for i, op := range operations {
		assert.True(t, slices.ContainsFunc(allCells(), func(c cell) bool { return c.operation == &operations[i] }), op.name)
	}
	for i, condition := range conditions {
		assert.True(t, slices.ContainsFunc(allCells(), func(c cell) bool { return c.condition == &conditions[i] }), condition.name)
	}
	for _, s := range setups {
		for name := range strings.SplitSeq(s.operations, "|") {
			assert.NotEmpty(t, cellsMatching("^"+s.name+"/"+name), "the setup %s has no cell of the operation %q", s.name, name)
		}
	}
}
