package typed

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// ErrUndelivered means that a group was not deleted, because it has events that [FeedOf.Deliver] has not sent yet, or
// because that could not be checked. Repair the receiver of the events and delete the group again, or follow the error
// message to discard them.
var ErrUndelivered = callerr.ErrUndelivered

// backlog tracks the undelivered events of one feed, so that the leader can reject new commands when there are too
// many. It does not affect how entries are applied, so it may differ between members.
type backlog struct {
	// waiting counts the undelivered events. An event counts once for each consumer that has yet to receive it.
	waiting atomic.Uint64
	// full is non-nil while some consumer has too many undelivered events. The leader rejects commands that append
	// events with this error.
	full atomic.Pointer[error]
	// appenders is the set of commands (*method) that have appended events to the feed since this member started. A
	// full backlog blocks only these commands, so that others can still make room with [Log.SetLimit]. The set is empty
	// after a restart, so each appending command may be accepted once more.
	appenders sync.Map
}

// lackedDeliveries describes event consumers that are in the replicated state, but have no [FeedOf.Deliver] callback in
// this binary. Their events still count as undelivered, because a newer release may have the callback.
type lackedDeliveries struct {
	// names lists the consumers that have undelivered events, but no [FeedOf.Deliver] callback in this binary.
	names   []string
	waiting uint64
}

// add records the consumers of l that this binary has not registered. Like append, it accepts a nil d and returns the
// result.
func (d *lackedDeliveries) add(l *eventlog.Log, known []destination) *lackedDeliveries {
	for name, events := range l.Consumers {
		if indexOfDelivery(known, name) >= 0 {
			continue
		}
		if d == nil {
			d = &lackedDeliveries{}
		}
		if events > 0 {
			d.names, d.waiting = append(d.names, name), d.waiting+events
		}
	}
	return d
}

// noteAppends records the feeds to which a command has just appended events. The leader rejects that command whenever
// one of these feeds is full.
func (a *actor) noteAppends(state any, command *method, entry raft.Index) {
	for i, f := range a.feeds {
		if len(f.deliveries) == 0 {
			continue
		}
		if f.log(state).EndsWith(entry) {
			if _, known := a.backlogs[i].appenders.Load(command); !known {
				a.backlogs[i].appenders.Store(command, nil)
			}
		}
	}
}

// feedsChanged is called after the state has changed. For each [Feed], it wakes the readers that wait for new events,
// and recounts the undelivered events. The caller holds the state machine's write lock.
func (a *actor) feedsChanged(state any) {
	var lacked *lackedDeliveries
	for i, f := range a.feeds {
		l := f.log(state)
		a.readers[i].Notify(l)
		lacked = lacked.add(l, f.deliveries)
		var waiting uint64
		var full *error
		for _, d := range f.deliveries {
			b := l.Backlog(d.name)
			waiting += b.Events
			// Reject further events once the backlog is full, except in a simulation (a.member is nil), where it would
			// never shrink.
			if b.Share >= 1 && a.member != nil {
				full = new(a.fullBacklog(f, d.name, b.Events))
			}
		}
		a.backlogs[i].waiting.Store(waiting)
		a.backlogs[i].full.Store(full)
	}
	for _, u := range a.app.logs {
		l := u.In(state)
		if !slices.ContainsFunc(a.feeds, func(f *feed) bool { return f.log(state) == l }) {
			lacked = lacked.add(l, nil)
		}
	}
	a.lacked.Store(lacked)
}

// releaseActs is the warning in error messages that calling [Release] on a restored copy of a group may repeat the
// original's side effects.
const releaseActs = "a release would deliver the events and ring overdue alarms, even if the original group has done so already"

func (a *actor) fullBacklog(f *feed, delivery string, events uint64) error {
	const makeRoom = "make room with a command that only calls Log.SetLimit"
	cure := "repair the receiver, or " + makeRoom
	if a.Held() {
		cure = "the group is held, so " + makeRoom + "; " + releaseActs
	}
	return fmt.Errorf("%w: %d events of the feed %q wait for the delivery %q, and there is no room for more; %s",
		raft.ErrBusy, events, f.name, delivery, cure)
}

// admit returns an error if the leader must reject the command for now.
func (a *actor) admit(c *wire.Envelope) error {
	if wire.IsControl(c.Name) {
		return nil
	}
	isReceipt := func(f *feed) bool { return f.receipt.method.name == string(c.Name) }
	if a.refusing.Load() > 0 && !slices.ContainsFunc(a.feeds, isReceipt) {
		return fmt.Errorf("%w: the group is being deleted, and waits for its deliveries", raft.ErrBusy)
	}
	for i := range a.backlogs {
		if refusal := a.backlogs[i].full.Load(); refusal != nil {
			if _, appends := a.backlogs[i].appenders.Load(a.app.commands[string(c.Name)]); appends {
				return *refusal
			}
		}
	}
	return nil
}

// MayDeliver reports whether the group may have events to send to consumers. It implements bridge.Machine.
func (a *actor) MayDeliver() bool {
	return a.lacked.Load() != nil || slices.ContainsFunc(a.feeds, func(f *feed) bool { return len(f.deliveries) > 0 })
}

// Undelivered implements bridge.Machine.
func (a *actor) Undelivered() (events uint64) {
	for i := range a.backlogs {
		events += a.backlogs[i].waiting.Load()
	}
	if lacked := a.lacked.Load(); lacked != nil {
		events += lacked.waiting
	}
	return events
}

// AwaitDeliveries implements bridge.Machine.
func (a *actor) AwaitDeliveries(ctx context.Context, discard string) (waiting string) {
	for {
		changed := a.NextChange()
		events := a.Undelivered()
		if events == 0 {
			return ""
		}
		if a.Held() || ctx.Err() != nil {
			return a.explainWaiting(events, "delete the group with its events by "+discard)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// explainWaiting tells an operator that undelivered events block the group's deletion. The last argument says how to
// force the deletion.
func (a *actor) explainWaiting(events uint64, discard string) string {
	switch lacked := a.lacked.Load(); {
	case a.Held():
		return fmt.Sprintf("%d events wait, and the group is held; if it is a copy, %s; %s", events, discard, releaseActs)
	case lacked != nil && lacked.waiting > 0:
		return fmt.Sprintf("%d events wait, %d of them for the deliveries %q, which the program of %s does not have; finish "+
			"the upgrade that adds them, or, if they were removed on purpose, %s", events, lacked.waiting, lacked.names, a.gate.ID(), discard)
	}
	return fmt.Sprintf("%d events wait; repair the receiver, or %s", events, discard)
}

// RefuseCommands implements bridge.Machine.
func (a *actor) RefuseCommands() (reopen func()) {
	a.refusing.Add(1)
	return func() { a.refusing.Add(-1) }
}
