package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// alarmsRing names the check of alarms, which are replicated timers. An alarm must never fire twice or early, by log
// time or by machine clock. It may be late only after a fault. Once acknowledged, it must fire eventually.
const alarmsRing = "alarms ring"

// alarmSlack is how late a replicated timer may fire without faults. It allows for a replica move or a leadership
// transfer.
const alarmSlack = 3 * time.Second

// checkAlarm checks an event that reports a fired timer, and ignores other events. The timer must have been set, must
// not be early, and may be late only after a fault.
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
	case calm && w.succeeded() && !r.mayBeCopied(w) && !r.deletionWaited(w):
		r.Counts["alarms without faults"]++
		if late := e.Time.Sub(due); late > alarmSlack {
			r.failf(alarmsRing, "without faults, the alarm of %v has rung %v late", w, late)
		}
	}
}

// mayBeCopied reports whether a restore or forced recovery has run since write w began. A timer set by w may then fire
// late, because it may be restored after its deadline.
func (r *run) mayBeCopied(w *call) bool {
	return slices.ContainsFunc(names, func(name raft.GroupID) bool {
		return len(r.judge.records[name].during(w.began, never, restoring, recovery)) > 0
	})
}

// deletionWaited reports whether a deletion has waited for the deliveries of w's group since the timer of w was due. As
// docs/cluster/GUIDE.md says, the timer may then be late.
func (r *run) deletionWaited(w *call) bool {
	return slices.ContainsFunc(r.judge.records[w.name], func(c *call) bool {
		return c.kind == deletion && c.ended > w.began+delayOf(w.item)
	})
}

// checkAlarmsHaveRung checks at the end of a test run that each of the group's due timers has fired exactly once.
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
		// Ignore the error: the result is then empty, so polling continues.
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
