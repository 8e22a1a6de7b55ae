package history

import (
	"context"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// These constants name the checks that published events and replicated timers stay correct when groups are copied,
// restored or deleted.
const (
	// heldDoesNothing names the check that a group restored with --hold delivers no events and fires no timers until
	// the operator releases it.
	heldDoesNothing = "held does nothing"
	// historyIsTold names the check that typed.Event.History identifies a single event sequence of a single group. Its
	// value may change at most once each time the group is deleted or restored.
	historyIsTold = "history is told"
	// deletionDelivers names the check that deleting a group loses no events. The deletion may succeed only after the
	// events of all acknowledged writes were delivered, unless the operator chose to discard them.
	deletionDelivers = "a deletion delivers"
)

// effects is the state of the fake external consumer to which the cluster under test delivers its events.
type effects struct {
	downUntil time.Time
	// held is the name of a group that was restored with its side effects suspended (--hold), and has not been released
	// yet. It is empty if there is none.
	held      raft.GroupID
	items     map[int]bool // the items whose events were delivered
	histories map[string]*eventHistory
}

// eventHistory records the delivered events that have the same ID in their typed.Event.History field.
type eventHistory struct {
	name raft.GroupID
	ids  map[int]uint64 // maps Event.Number to Event.ID
}

// checkSent checks that the group is allowed to deliver events, and that these events don't contradict earlier ones. It
// is called for every delivery attempt, even if the consumer rejects it.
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
		if id, sent := c.ids[e.Value.Number]; c.name != name || (sent && id != e.Value.ID) {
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
	// The ID of the group's event sequence may change at most once per deletion or restore. Skip this check after a
	// forced recovery, which can change the ID several times.
	record, now := r.judge.records[name], r.now()
	if resets := record.resets(0, now); count > 1+len(resets) && len(record.during(0, now, recovery)) == 0 {
		r.failf(historyIsTold, "%s has had %d histories, with only these calls to explain that: %v", name, count, resets)
	}
}

// checkDeletionDelivered checks that the consumer received the event of every acknowledged write before the group was
// deleted. c is a successful deletion without Command.DiscardEvents.
func (r *run) checkDeletionDelivered(c *call) {
	r.Counts["deletions that wait for deliveries"]++
	record := r.judge.records[c.name]
	createdAgain := len(record.during(c.began, c.ended, creation)) > 0
	for _, w := range record {
		if w.kind != write || !w.succeeded() || (createdAgain && w.ended > c.began) || r.effects.items[w.item] {
			continue
		}
		if slices.Equal(record.resets(w.began, c.ended), []*call{c}) {
			r.failf(deletionDelivers, "%v has dropped the event of %v", c, w)
		}
	}
}

// deleteWhileReceiverIsDown makes the event consumer unavailable for a while, writes to a group, and starts deleting
// the group. The deletion must wait until the write's event is delivered.
func (r *run) deleteWhileReceiverIsDown(name raft.GroupID, d dice) bool {
	if m := r.anywhere(d); m != nil {
		r.effects.downUntil = time.Now().Add(d.upTo(4 * time.Second))
		r.ask(write, name, m)
	}
	return r.startCommandAnywhere(Command{Verb: Delete, Group: name}, d)
}

// holdCopy restores a backup with its side effects suspended (--hold), under the original name or another one. It
// checks that they stay suspended across writes, snapshots and restarts, and then resumes them.
func (r *run) holdCopy(d dice) {
	if !r.settle() {
		return
	}
	from := r.someName(d)
	// Take the event consumer down briefly, so that the backup contains undelivered events.
	r.effects.downUntil = time.Now().Add(time.Second)
	r.writeSome(from, 5, d)
	if !r.backUp(from, d) {
		return
	}
	source := r.backups[len(r.backups)-1]
	name := pick(d, []raft.GroupID{from, pick(d, names)})
	c := Command{Verb: Restore, Group: name, Backup: source.archive, source: source, Hold: true, Seed: d.Uint64()}
	if !r.retryCommand(c, 1, d) {
		// The restore is retried later with side effects enabled, so their suspension can't be checked.
		return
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
		// Timers that became due while suspended will fire late. Record a fault, so that the checker allows that.
		r.disturbed = time.Now()
		r.unlocked(func() { err = r.directed.Release(context.Background(), via, name) })
		return err == nil
	}) {
		r.failf(everythingEnds, "%s can't be released: %v", name, err)
	}
	r.disturbed = time.Now()
}
