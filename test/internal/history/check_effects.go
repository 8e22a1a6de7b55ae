package history

import (
	"context"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// These checkers cover side effects, that is deliveries and alarms, across copies, restores and deletions of groups.
const (
	// heldDoesNothing requires that a group which was restored with a hold delivers no event and fires no alarm until
	// it is released.
	heldDoesNothing = "held does nothing"
	// historyIsTold requires that events with the same typed.Event.History come from one unforked history of one
	// group, and that a name has no more histories than its deletions and restores explain.
	historyIsTold = "history is told"
	// deletionDelivers requires that a deletion that was not told to discard events succeeds only after the events of
	// all acknowledged writes were delivered.
	deletionDelivers = "a deletion delivers"
)

// effects is the state of the receiver to which a [Directed] system delivers its events.
type effects struct {
	downUntil time.Time
	// held is the name of the group that is certainly on hold, or empty.
	held      raft.GroupID
	items     map[int]bool // the items whose events were delivered
	histories map[string]*eventHistory
}

// eventHistory has the events that were sent with one typed.Event.History.
type eventHistory struct {
	name raft.GroupID
	ids  map[int]uint64 // maps Event.Number to Event.ID
}

// checkSent is called for all events that reach the receiver, also for those that it refuses.
func (r *run) checkSent(name raft.GroupID, events []typed.Event[Event]) {
	if name == r.effects.held {
		r.failf(heldDoesNothing, "%s is held, and delivers %+v", name, events[0])
	}
	for _, e := range events {
		c := r.effects.histories[e.History]
		if c == nil {
			c = &eventHistory{name, map[int]uint64{}}
			r.effects.histories[e.History] = c
			r.checkNewHistory(name)
		}
		if id, sent := c.ids[e.Value.Number]; c.name != name || sent && id != e.Value.ID {
			r.failf(historyIsTold, "%s delivers %+v, and with the same history %s has delivered other events", name, e, c.name)
		}
		c.ids[e.Value.Number] = e.Value.ID
	}
}

func (r *run) checkNewHistory(name raft.GroupID) {
	r.Counts["histories of events"]++
	count := 0
	for _, c := range r.effects.histories {
		if c.name == name {
			count++
		}
	}
	// A forced recovery also starts a new event history, and so may the repair of the members that the recovery has
	// excluded. So skip the check after a recovery.
	record, now := r.judge.records[name], r.now()
	if resets := record.resets(0, now); count > 1+len(resets) && len(record.during(0, now, recovery)) == 0 {
		r.failf(historyIsTold, "%s has had %d histories, with only these calls to explain that: %v", name, count, resets)
	}
}

// checkDeletionDelivered checks deletionDelivers after a deletion that waits for deliveries has succeeded.
func (r *run) checkDeletionDelivered(c *call) {
	r.Counts["deletions that wait for deliveries"]++
	record := r.judge.records[c.name]
	createdAgain := len(record.during(c.began, c.ended, creation)) > 0
	for _, w := range record {
		if w.kind != write || !w.succeeded() || createdAgain && w.ended > c.began || r.effects.items[w.item] {
			continue
		}
		if slices.Equal(record.resets(w.began, c.ended), []*call{c}) {
			r.failf(deletionDelivers, "%v has dropped the event of %v", c, w)
		}
	}
}

// deleteWhileReceiverIsDown takes the receiver down for a while, writes to a group, and starts a deletion that must
// wait until the write's event is delivered.
func (r *run) deleteWhileReceiverIsDown(name raft.GroupID, d dice) bool {
	if m := r.anywhere(d); m != nil {
		r.effects.downUntil = time.Now().Add(d.upTo(4 * time.Second))
		r.ask(write, name, m)
	}
	return r.startCommandAnywhere(Command{Verb: Delete, Group: name, Deliver: true}, d)
}

// holdCopy restores a backup with a hold, in place or under another name. The held group takes writes, snapshots and
// restarts, and is then released.
func (r *run) holdCopy(d dice) {
	if !r.settle() {
		return
	}
	from := r.someName(d)
	r.effects.downUntil = time.Now().Add(time.Second) // so that the backup has undelivered events
	r.writeSome(from, 5, d)
	if !r.backUp(from, d) {
		return
	}
	source := r.backups[len(r.backups)-1]
	name := pick(d, []raft.GroupID{from, pick(d, names)})
	c := Command{Verb: Restore, Group: name, Backup: source.archive, source: source, Hold: true, Seed: d.Uint64()}
	if !r.retryCommand(c, 1, d) {
		return // a failed restore is retried later without the hold
	}
	r.Counts["holds"]++
	r.effects.held = name
	before, errBefore := r.tail(name, r.anywhere(d))
	r.writeSome(name, 20, d)
	for _, m := range filter(r.machines, (*machine).runs) {
		r.halt(m, d.oneIn(2))
		r.boot(m)
	}
	r.pause(verdictDelay)
	if after, err := r.tail(name, r.anywhere(d)); err == nil && errBefore == nil && len(after.Rung) > len(before.Rung) {
		r.failf(heldDoesNothing, "%s is held, and has rung %v", name, after.Rung[len(before.Rung):])
	}
	r.release(name, d)
}

func (r *run) writeSome(name raft.GroupID, count int, d dice) {
	for range count {
		r.ask(write, name, r.anywhere(d))
	}
}

func (r *run) release(name raft.GroupID, d dice) {
	r.logf("release %s", name)
	r.effects.held = ""
	var err error
	if !r.await(3*verdictDelay, func() bool {
		via := r.anywhere(d).ID
		r.disturbed = time.Now() // the alarms that have become due are late
		r.unlocked(func() { err = r.directed.Release(context.Background(), via, name) })
		return err == nil
	}) {
		r.failf(everythingEnds, "%s can't be released: %v", name, err)
	}
	r.disturbed = time.Now()
}
