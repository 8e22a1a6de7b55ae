package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// alarmsRing is the checker for alarms. An item's alarm fires only once, and never early, by the log's time or by the
// machines' clocks. It fires on time while there are no faults. The alarm of an acknowledged item fires eventually,
// despite any elections, moves and restores.
const alarmsRing = "alarms ring"

// alarmSlack is how late an alarm may fire without faults. It allows for a replica move or a leadership transfer.
const alarmSlack = 3 * time.Second

// checkAlarm is called for each event that a reader or the receiver gets.
func (r *run) checkAlarm(e typed.Event[Event]) {
	if e.Key != keys[rung] || r.rings[e.Value.ID] {
		return
	}
	r.rings[e.Value.ID] = true
	r.Counts["alarms"]++
	w, due := r.judge.writes[e.Value.Item], e.Value.Due
	switch calm := r.broken == nil && !r.badLinks && len(r.away()) == 0 &&
		r.disturbed.Before(due.Add(-verdictDelay)); {
	case w == nil:
		r.failf(alarmsRing, "an alarm has rung that was not set: %+v", e)
	case e.Time.Before(due) || time.Since(w.clock) < delayOf(w.item):
		r.failf(alarmsRing, "the alarm of %v has rung %v early", w, due.Sub(e.Time))
	case calm && w.succeeded() && !r.mayBeCopied(w):
		r.Counts["alarms without faults"]++
		if late := e.Time.Sub(due); late > alarmSlack {
			r.failf(alarmsRing, "without faults, the alarm of %v has rung %v late", w, late)
		}
	}
}

// mayBeCopied reports whether a write may be in a state that was restored or recovered since. The write's alarm may
// have been overdue at that restore or recovery.
func (r *run) mayBeCopied(w *call) bool {
	return slices.ContainsFunc(names, func(name raft.GroupID) bool {
		return len(r.judge.records[name].during(w.began, never, restoring, recovery)) > 0
	})
}

// checkAlarmsHaveRung checks at the end of a history that each due alarm of the group has fired exactly once.
func (r *run) checkAlarmsHaveRung(name raft.GroupID) {
	now := r.now()
	due := filter(r.judge.records[name].acknowledged(&call{began: now, ended: now}),
		func(item int) bool {
			w := r.judge.writes[item]
			return delayOf(item) > 0 && w.succeeded() && w.ended+delayOf(item) < now
		})
	var t Tail
	var silent []int
	if !r.await(verdictDelay, func() bool {
		t, _ = r.tail(name, r.anywhere(r.choices)) // after an error, all alarms count as not fired
		silent = filter(due, func(item int) bool { return !slices.Contains(t.Rung, item) })
		return len(silent) == 0
	}) {
		r.failf(alarmsRing, "in the end, the alarms of the items %v of %s have not rung", silent, name)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(t.Rung)))) < len(t.Rung) {
		r.failf(alarmsRing, "an alarm of %s has rung twice: %v", name, t.Rung)
	}
}
