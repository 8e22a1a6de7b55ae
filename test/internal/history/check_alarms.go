package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// alarmsRing names the check of alarms, the replicated timers that some writes set. An alarm must fire at most once,
// and never early, judged by both log timestamps and the machines' clocks. Without faults it must fire on time. If its
// write was acknowledged, it must fire eventually, despite elections, replica moves and restores.
const alarmsRing = "alarms ring"

// alarmSlack is how late an alarm may fire without faults. It allows for a replica move or a leadership transfer.
const alarmSlack = 3 * time.Second

// checkAlarm is called for every event that a consumer receives. If the event reports a fired alarm (a replicated
// timer), it checks that the alarm was really set, was not early, and was not late without a fault.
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

// mayBeCopied reports whether any restore or forced recovery has run since the write w began. If so, a timer that w has
// set may fire late, because it may have been overdue already in the restored state.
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
		// Ignore the error: t then lists no fired alarms, so the wait continues.
		t, _ = r.tail(name, r.anywhere(r.choices))
		silent = filter(due, func(item int) bool { return !slices.Contains(t.Rung, item) })
		return len(silent) == 0
	}) {
		r.failf(alarmsRing, "in the end, the alarms of the items %v of %s have not rung", silent, name)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(t.Rung)))) < len(t.Rung) {
		r.failf(alarmsRing, "an alarm of %s has rung twice: %v", name, t.Rung)
	}
}
