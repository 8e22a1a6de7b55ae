package matrix

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/test/internal/table"
)

// excuse allows an alarm, because the manual or docs/internals/EXCUSES.md describes the case. Keep it narrow: a broad excuse hides the next fault.
type excuse struct {
	// cells is a regular expression for whole names of cells.
	cells  string
	alarms []table.Alarm
	// text is a regular expression that the operation's error must contain. The health report, which follows the error, counts
	// only if text has "health: ". That is for operations that wait without an error of their own.
	text string
	passage
}

// passage is a quote from a page, whose path is relative to docs.
type passage struct{ page, quote string }

var (
	skipsUnhealthyGroup = passage{"internals/HOSTS.md",
		"a group has no leader, or a voter other than the source has a [problem](../operate/MONITOR.md) | the group is skipped with the reason"}
	waitsUnderLoad = passage{"operate/AUTOPILOT.md", "It then replaces only a dead voter, and other promotions wait."}
	// fullVoterLacksCommand is the one limit that the oracle knows, because no text of an alarm tells it from a fault.
	fullVoterLacksCommand = passage{"GUARANTEES.md", "If it lacks one, a change that needs this member waits until there is room."}
)

var excuses = []excuse{
	{`hosts/(drain|move)/(dead|deaf|mute|hung)@(leader|bystander)|hosts/drain/(deaf|mute)@subject|hosts-begins/drain/dead@(leader|bystander)`,
		[]table.Alarm{stuck},
		`the group is unhealthy: n[13]: (not heard by the leader|has applied nothing)`, skipsUnhealthyGroup},
	{`hosts/(rebalance|drain-leaders)/(dead|deaf|mute|hung|full)@.*`, []table.Alarm{stuck},
		`the group is unhealthy: n[13]: (not heard by the leader|has applied nothing|the disk is full)`, skipsUnhealthyGroup},
	{`hosts/(drain|move|rebalance)/(hung@subject|hung-saver@.*)`, []table.Alarm{stuck},
		`delete the leftover replica on n\d: no progress for 30s: n\d: an earlier start or deletion of the replica still waits`,
		passage{"internals/HOSTS.md", "the replica leaves its group, but its deletion fails until the process restarts"}},
	{`hosts/drain/(full|no-space)@(subject|voters)`, []table.Alarm{repeated}, `store the records`,
		passage{"cluster/HOSTS.md", "A process that is too full to store its drain makes that command fail after the moves, so repeat it."}},
	{`hosts/restore/(full|no-space)@.*`, []table.Alarm{unclean}, `stage entry \d+ of a backup: .*disk full`,
		passage{"cluster/HOSTS.md", "Unlike a single member, the replica has failed instead of waiting"}},
	{`hosts(-begins)?/(drain|move|rebalance)/saturated`, []table.Alarm{stuck}, `deadline exceeded; health: .*n[45]: has applied \d+ of \d+ entries`,
		passage{"cluster/HOSTS.md", "its move off a running process can wait without end"}},

	{`pilot[^/]*/leave.*/saturated`, []table.Alarm{stuck}, `has not left yet.*health: .*is leaving, and waits for a stable learner to replace it`, waitsUnderLoad},
	{`pilot-disk/(replace-dead|leave)/saturated`, []table.Alarm{stuck, mute}, `health: .*n[45]: has applied nothing for`,
		passage{"internals/EXCUSES.md", "A learner that takes over five election timeouts for one batch of commands counts as stalled"}},
	// The learners arrive too late: the autopilot has removed the dead voter, and has demoted another one to keep the number odd.
	{`pilot-five/replace-dead(-late)?/saturated`, []table.Alarm{stuck}, `health: .*has 3 voters and should have 5; the next promotion needs 2 stable learners`,
		waitsUnderLoad},

	{`cluster/add/full@voters`, []table.Alarm{stuck},
		`health: .*Obstacle:g\d: the group is unhealthy: (the group can't commit commands|n\d: the disk is full)`,
		passage{"internals/HOSTS.md", "A rebalance skips the group"}},
	{`cluster[^/]*/drain/saturated`, []table.Alarm{stuck}, `n2 is not drained.*health: .*n[45]: behind: has applied \d+ of \d+ entries`,
		passage{"internals/EXCUSES.md", "Other moves, as for a drain, wait until the load drops."}},
	{`cluster-disk/drain/saturated`, []table.Alarm{stuck, mute}, `n2 is not drained.*health: .*n[45]: stalled: has applied nothing for`,
		passage{"internals/EXCUSES.md", "a new replica on disk counts as stalled if one batch of its commands takes over five election timeouts"}},
	{`cluster/create/full@voters`, []table.Alarm{lied}, `disk full; not appended`,
		passage{"service/STATE_ON_DISK.md", "The disk of a process with its states in memory is not checked in advance."}},
	{`cluster/add/older@newcomer`, []table.Alarm{mute}, `n4 serves no group.*health: $`,
		passage{"internals/EXCUSES.md", "Balancing moves no replica to a process whose program is older than the group's version"}},

	{`(node|pilot|cluster)-disk/(replace|replace-dead|rebuild|leave|drain|drain-dead)/full@voters`, []table.Alarm{stuck},
		`health: .*copies a snapshot: (0 of 0 bytes|it waits for a snapshot, which the leader fails to take)`,
		passage{"RUNBOOK.md", "A leader whose state is in a database needs room for one snapshot to fill the new members."}},
	{`node/remove/witness`, []table.Alarm{stuck, stays}, `the witness n3 needs two full voters`,
		passage{"operate/WITNESSES.md", "One voter may be a witness, beside two full voters or more."}},
}

func excuseFor(c cell, kind table.Alarm, text string) *excuse {
	for i, e := range excuses {
		searched := text
		if !strings.Contains(e.text, "health: ") {
			searched, _, _ = strings.Cut(text, "; health: ")
		}
		if slices.Contains(e.alarms, kind) && chooser(e.cells)(c.name()) && regexp.MustCompile(e.text).MatchString(searched) {
			return &excuses[i]
		}
	}
	return nil
}

func (p passage) check(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", p.page))
	require.NoError(t, err)
	isQuoted := p.quote != "" && strings.Contains(strings.Join(strings.Fields(string(page)), " "), p.quote)
	assert.True(t, isQuoted, "docs/%s does not say %q: drop the excuse if the limit is gone, or quote the new sentence", p.page, p.quote)
}

func TestExcusesQuoteTheManual(t *testing.T) {
	fullVoterLacksCommand.check(t)
	for _, e := range excuses {
		e.check(t)
		assert.NotEmpty(t, e.text, "the excuse for %s must say which text it expects", e.cells)
		assert.NotEmpty(t, cellsMatching("^("+e.cells+")$"), "no cell matches %s", e.cells)
		assert.NotContains(t, e.alarms, lost, "nothing excuses a wrong state")
	}
}
