package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// This file checks the answers that the callers of a [Directed] system get, using only the answers of other callers. A
// state is a list of items, and each write appends a new item, so an answer shows which writes came before it. The
// file reports violations of nothingIsLost, doneIsTrue, and the following checkers.
const (
	// noIsTrue requires that no process, however far behind, answers "no such group" for a name that exists.
	noIsTrue = "no is true"
	// appliedOnce requires that a state has no duplicate item, no rejected item, and no item of another tenant.
	appliedOnce = "applied once"
)

// judge checks calls. It knows nothing of the system.
type judge struct {
	records map[raft.GroupID]record
	writes  map[int]*call // by item
	// staleFor is how long after a deletion an isolated process may still serve stale reads of the group.
	staleFor time.Duration
	Excuse   func(checkers.Excuse, bool) bool
	failures []Failure
}

func (j *judge) failf(checker, format string, args ...any) {
	j.failures = append(j.failures, Failure{checker, fmt.Sprintf(format, args...)})
}

// check compares a call that has just ended with the calls that have ended before.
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
			w.name != b.name && !copied {
			j.failf(appliedOnce, "in %v, the item %d is there twice, was refused, or is another "+
				"tenant's. It is from %v", b, item, w)
		}
	}
}

// checkOneHistory checks that of two states of one group, stale or not, one is a prefix of the other. Only a restore
// or a forced recovery may fork a group's history.
func (j *judge) checkOneHistory(r record, a, b *call) {
	if related(a.items, b.items) && !extends(a.items, b.items) && !extends(b.items, a.items) &&
		len(r.during(0, b.ended, restoring)) == 0 && !j.recovered(r, 0, b.ended) {
		j.failf(nothingIsLost, "%v and %v have different histories", a, b)
	}
}

func (j *judge) recovered(r record, from, to time.Duration) bool {
	return j.Excuse(checkers.LostMajority, len(r.during(from, to, recovery)) > 0)
}

// restores reports whether items can be the result of a restore between from and to.
func (j *judge) restores(r record, from, to time.Duration, items []int) bool {
	return slices.ContainsFunc(r.during(from, to, restoring), func(c *call) bool {
		return extends(items, j.records[c.source.name].acknowledged(c.source))
	})
}

// checkKept checks that b has all items of a. Here and in the checks below, call b began after call a had succeeded.

func (j *judge) checkKept(r record, a, b *call) {
	if extends(b.items, a.items) ||
		!related(a.items, b.items) && len(r.during(a.began, b.ended, deletion)) > 0 ||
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

// checkRestored checks the state b after the restore a. It must have every item that was acknowledged before the
// backup, and no item that was written between the backup and the restore.
func (j *judge) checkRestored(r record, a, b *call) {
	if len(r.resets(a.began, b.ended)) > 1 {
		return // another deletion, restore or recovery may have replaced the state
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
