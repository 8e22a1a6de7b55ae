package matrix

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/jraft-go/jraft/test/internal/table"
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
	// Nobody drains the dead process, or the autopilot has to act, while the group refuses commands.
	`(pilot|cluster)/replace-dead/full@(bystander|voters)`,
	`pilot/(add|leave)/full@voters`,
	`pilot/replace-dead/full-beside-witness@leader`,
	// The runbook's way out works if the full voter lacks a command.
	`pilot/replace-dead/full-before-death@bystander`,
	// One voter hangs, and another one is dead.
	`cluster/replace-dead-late/hung@leader`,
	// A dead voter is replaced by a learner that never draws level.
	`(pilot|hosts|hosts-five)/replace-dead(-late)?/saturated`,
	`pilot/replace-dead/saturated-reused-address`,
	// A backup does not fit.
	`node/restore/(full|no-space)@.*`,
}

// unmended has the cells that are skipped, because they show a fault that is not mended yet.
var unmended = []struct{ cells, reason string }{}

// knownFaults has one cell for each harmful fault that an excuse or the oracle accepts, because the manual names it.
var knownFaults = []struct{ cell, reason string }{
	{"pilot/replace-dead/full-before-death@bystander", "a full voter that lacks a command can't store the replacement of a dead one"},
	{"node-disk/replace-dead/full@voters", "a full leader with its state on disk can't take the snapshot that a new member needs"},
	{"pilot-five/replace-dead/saturated", "a saturated group of five that has shrunk to three does not grow back"},
	{"pilot-disk/replace-dead/saturated", "a learner with slow batches looks stalled, so a saturated group keeps its dead voter"},
	{"pilot/leave/saturated", "no member can leave a saturated group"},
	{"hosts/drain/saturated", "a running Host can't be drained of a saturated group"},
	{"cluster/drain/saturated", "a running process of a cluster can't be drained of a saturated group"},
	{"hosts/drain/hung@subject", "a replica that hangs can't be deleted"},
	{"hosts/restore/full@bystander", "a replica of a Host fails if it has no room for a backup"},
	{"cluster/create/full@voters", "Create succeeds on full disks if the states are in memory"},
}

// TestKnownFaults plays those cells without any excuse, if -unmended is set.
func TestKnownFaults(t *testing.T) {
	for _, f := range knownFaults {
		t.Run(f.cell, func(t *testing.T) {
			if !*unmendedFlag {
				t.Skip("known fault: " + f.reason)
			}
			t.Parallel()
			r, _ := table.PlayInChild(t, "TestMatrix", f.cell)
			assert.Empty(t, r.Alarms, f.reason)
			assert.Contains(t, r.Summary, "done: true", f.reason)
		})
	}
}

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
	for _, f := range knownFaults {
		patterns = append(patterns, f.cell)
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
