package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// This file checks the clients' responses against each other. Each write appends a unique item to a list, so a response
// shows which writes came before it. The constants name checks in failure reports.
const (
	// noIsTrue names the check that a process never answers "no such group" for a group that exists, however far the
	// process lags behind.
	noIsTrue = "no is true"
	// appliedOnce names the check that a group never applies a write twice, and never applies a write that was rejected
	// or sent to another group.
	appliedOnce = "applied once"
)

// judge checks that the results of client calls are consistent with each other. It never looks inside the system under
// test.
type judge struct {
	records map[raft.GroupID]record
	// writes maps each item, the unique number that a write appends to the state, to that write.
	writes map[int]*call
	// staleFor is how long after a deletion an isolated process may still serve stale reads of the group.
	staleFor time.Duration
	Excuse   func(checkers.Excuse, bool) bool
	failures []Failure
}

func (j *judge) failf(checker, format string, args ...any) {
	j.failures = append(j.failures, Failure{checker, fmt.Sprintf(format, args...)})
}

// check verifies that the result of b, a client call that has just returned, is consistent with the earlier calls to
// the same group.
func (j *judge) check(b *call) {
	r := j.records[b.name]
	if b.hasState() {
		j.checkItems(r, b)
	}
	if b.kind == write && b.refused() {
		for _, a := range r {
			if slices.Contains(a.items, b.item) {
				j.failf(appliedOnce, "%v has had no effect, but %v has its item %d", b, a, b.item)
			}
		}
	}
	for _, a := range slices.Backward(r) {
		if a == b || !a.succeeded() {
			continue
		}
		if a.hasState() && b.hasState() {
			j.checkOneHistory(r, a, b)
		}
		switch {
		case a.ended > b.began:
		case b.noGroup:
			j.checkAbsent(r, a, b)
		case a.kind == deletion && b.hasState():
			j.checkDeleted(r, a, b)
		case a.kind == restoring && b.isCurrent():
			j.checkRestored(r, a, b)
		case a.isCurrent() && b.isCurrent():
			j.checkKept(r, a, b)
		}
	}
}

func (j *judge) checkItems(r record, b *call) {
	if b.kind == write && (len(b.items) == 0 || b.items[len(b.items)-1] != b.item) {
		j.failf(appliedOnce, "%v does not end with its item %d", b, b.item)
	}
	copied := slices.ContainsFunc(r.during(0, b.ended, restoring),
		func(c *call) bool { return c.source.name != b.name })
	for i, item := range b.items {
		if w := j.writes[item]; w.kind == spoiling {
			j.failf(failuresChangeNothing, "%v has the item %d of %v", b, item, w)
		} else if slices.Contains(b.items[:i], item) || w.refused() ||
			(w.name != b.name && !copied) {
			j.failf(appliedOnce, "in %v, the item %d is there twice, was refused, or is another "+
				"tenant's. It is from %v", b, item, w)
		}
	}
}

// checkOneHistory compares the lists of items that two calls got from the same group. One list must be a prefix of the
// other, even for stale reads, unless there was a restore or a forced recovery.
func (j *judge) checkOneHistory(r record, a, b *call) {
	if related(a.items, b.items) && !extends(a.items, b.items) && !extends(b.items, a.items) &&
		len(r.during(0, b.ended, restoring)) == 0 && !j.recovered(r, 0, b.ended) {
		j.failf(nothingIsLost, "%v and %v have different histories", a, b)
	}
}

func (j *judge) recovered(r record, from, to time.Duration) bool {
	return j.Excuse(checkers.LostMajority, len(r.during(from, to, recovery)) > 0)
}

// restores reports whether a backup restored in the given time range could explain the list of writes that a client
// saw. The list must start with all writes acknowledged before that backup.
func (j *judge) restores(r record, from, to time.Duration, items []int) bool {
	return slices.ContainsFunc(r.during(from, to, restoring), func(c *call) bool {
		return extends(items, j.records[c.source.name].acknowledged(c.source))
	})
}

// checkKept checks that no write was lost: call b must see every write that call a saw. Here and in the checks below,
// call a succeeded before call b began.

func (j *judge) checkKept(r record, a, b *call) {
	if extends(b.items, a.items) ||
		(!related(a.items, b.items) && len(r.during(a.began, b.ended, deletion)) > 0) ||
		j.restores(r, a.began, b.ended, b.items) || j.recovered(r, a.began, b.ended) {
		return
	}
	j.failf(nothingIsLost, "%v lacks items of %v", b, a)
}

func (j *judge) checkAbsent(r record, a, b *call) {
	exists := a.isCurrent() || a.kind == creation || a.kind == restoring
	if exists && len(r.during(a.began, b.ended, deletion)) == 0 && !j.recovered(r, a.began, b.ended) {
		j.failf(noIsTrue, "%v denies a group that nobody has deleted since %v", b, a)
	}
}

func (j *judge) checkDeleted(r record, a, b *call) {
	seenBefore := func(c *call) bool { return c.ended < a.began && related(c.items, b.items) }
	created := len(r.during(a.began, b.ended, creation)) > 0
	reused := slices.ContainsFunc(r, func(c *call) bool {
		return c.kind == creation && c.succeeded() && c.began > a.ended && c.ended < b.began
	})
	switch {
	case created && !slices.ContainsFunc(r, seenBefore):
	case j.restores(r, a.began, b.ended, b.items):
	case b.kind == staleRead && !reused &&
		j.Excuse(checkers.StaleAfterDeletion, b.began < a.ended+j.staleFor):
	default:
		j.failf(doneIsTrue, "after %v, %v is served by the deleted group, or by one that nobody has "+
			"created", a, b)
	}
}

// checkRestored checks the state that a call (b) has seen after a restore (a). The state must contain every write that
// was acknowledged before the backup, and no write that was made between the backup and the restore.
func (j *judge) checkRestored(r record, a, b *call) {
	if len(r.resets(a.began, b.ended)) > 1 {
		// Skip the check, because a deletion, a forced recovery or a second restore may have replaced the restored
		// state.
		return
	}
	discarded := func(item int) bool {
		w := j.writes[item]
		return w.began > a.source.ended && w.succeeded() && w.ended < a.began
	}
	if want := j.records[a.source.name].acknowledged(a.source); !extends(b.items, want) ||
		slices.ContainsFunc(b.items, discarded) {
		j.failf(doneIsTrue, "after %v, %v does not continue from %v, which must have %v", a, b,
			a.source, want)
	}
}
