package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/worker"
)

// sender is the non-generic form of the callback that the user passes to [FeedOf.Deliver]. It takes the events still
// encoded.
type sender func(ctx context.Context, group, history string, events []Event[[]byte]) error

// destination is a consumer of a feed's events: the name and the callback that were passed to [FeedOf.Deliver].
type destination struct {
	name string
	send sender
	// whole forbids splitting the events of a command; see [FeedOf.DeliverWhole].
	whole bool
}

func indexOfDelivery(all []destination, name string) int {
	return slices.IndexFunc(all, func(d destination) bool { return d.name == name })
}

// sendTimeout limits one call of the user's [FeedOf.Deliver] callback, which could otherwise hang forever on a dead
// connection.
const sendTimeout = time.Minute

// These constants say how often the events of one command must fail together before a delivery tries to split them. An
// outage that ends just then looks exactly like a command that is too large. So a delivery waits longer if it has a
// reason to suspect an outage.
const (
	failuresBeforeSplit = 3
	// failuresInOutage applies if the receiver has accepted a call of that size before, or has refused the first event
	// alone. Calls that hang take a quarter of an hour to get there, and calls that fail at once about a minute.
	failuresInOutage = 12
)

// sendGrace is how long a member waits for a user's callback to return after canceling its context.
const sendGrace = 5 * time.Second

// receipt is the internal command that records how far each consumer has received a feed's events, and drops old
// events; see [FeedOf.Deliver]. It lists new consumers too, so that events are kept for them.
//
// It is never proposed before the feed's first event. So adding an unused feed can't break older members, which don't
// know this command.
type receipt struct {
	// Deliveries maps each consumer's name to the cursor of the last event sent to it. An empty cursor leaves the
	// recorded progress unchanged.
	Deliveries map[string]Cursor
	// Ended names the consumers for which the [Log] should stop keeping events, because the leader's binary no longer
	// registers them.
	Ended []string
}

// newReceipt returns a receipt that registers the new consumers of l. The member must have applied the receipts of
// earlier leaders, or it could mistake a consumer for a new one.
func (f *feed) newReceipt(l *eventlog.Log) receipt {
	r := receipt{Deliveries: map[string]Cursor{}}
	for _, d := range f.deliveries {
		r.Deliveries[d.name] = ""
		if start, skips := l.WholeStart(d.name); skips && d.whole {
			r.Deliveries[d.name] = cursorOf(start)
		}
	}
	return r
}

func (r receipt) apply(l *eventlog.Log) {
	for name, cursor := range r.Deliveries { // order: any map order works, because l sorts its deliveries by name
		upTo, _ := eventlog.ParsePosition(string(cursor))
		l.Delivered(name, upTo)
	}
	for _, name := range r.Ended {
		l.Forget(name)
	}
	l.Trim()
}

func (f *feed) addDelivery(d destination) error {
	var taken bool
	err := f.receipt.method.app.add(func() {
		taken = indexOfDelivery(f.deliveries, d.name) >= 0
		if !taken {
			f.deliveries = append(f.deliveries, d)
		}
	})
	if taken {
		return errors.New("the name is taken")
	}
	return err
}

// setDelivery adds or replaces a consumer of a feed in this state machine, without affecting the application's other
// state machines. Call it before the member starts.
func (a *actor) setDelivery(feed int, d destination) {
	f := *a.feeds[feed]
	f.deliveries = slices.Clone(f.deliveries)
	if i := indexOfDelivery(f.deliveries, d.name); i >= 0 {
		f.deliveries[i].send = d.send
	} else {
		f.deliveries = append(f.deliveries, d)
	}
	a.feeds = slices.Clone(a.feeds)
	a.feeds[feed] = &f
}

// duties returns the tasks that the leader runs for the feed: one that drops old events, and one for each consumer
// registered with [FeedOf.Deliver].
func (f *feed) duties() []duty {
	all := []duty{f.cleaning()}
	for _, to := range f.deliveries {
		all = append(all, duty{
			name: fmt.Sprintf("the delivery %q of the feed %q", to.name, f.name), warning: warnDelivery,
			begin: func(a *actor, w *task) worker.Step {
				return (&delivery{actor: a, task: w, feed: f, destination: to, most: maxBatchEvents}).step
			},
		})
	}
	return all
}

// delivery is the leader's task that sends a feed's events to one consumer registered with [FeedOf.Deliver].
type delivery struct {
	actor *actor
	task  *task
	feed  *feed
	destination

	// current is true once this leader has done a linearizable read, and so knows which events earlier leaders have
	// recorded as sent.
	current bool
	most    int // maximum number of events in one call of send
	// failures counts the failed calls that began at failedAt, and had all events of one command and no others.
	failures int
	failedAt eventlog.Position
	// suspectsOutage is true if the command's size does not explain those failures; see failuresInOutage.
	suspectsOutage bool
	// accepted has the most events and the most bytes of any successful call since the last split.
	accepted callSize
	// loggedSplit is true once a split has been logged in this term.
	loggedSplit bool
	// owed is the command that records the last sent batch as delivered. It is nil once that command has been applied.
	owed *receipt
}

type callSize struct{ events, bytes int }

func sizeOfCall(events []eventlog.Event) callSize {
	size := callSize{events: len(events)}
	for i := range events {
		size.bytes += len(events[i].Key) + len(events[i].Value)
	}
	return size
}

func (d *delivery) step(ctx context.Context) (time.Duration, error) {
	if d.owed != nil {
		err := apply(ctx, d.task, d.feed.receipt, *d.owed)
		if err == nil {
			d.owed = nil
		}
		return 0, err
	}
	idle, err := d.attempt(ctx, false)
	needed := failuresBeforeSplit
	if d.suspectsOutage {
		needed = failuresInOutage
	}
	if err == nil || d.failures < needed || ctx.Err() != nil {
		return idle, err
	}
	// The command may be too large for the receiver, or the receiver may be down. To tell which, send the first event
	// alone, and without a pause: an outage is unlikely to end between two calls that follow each other directly. If that
	// call fails too, the next ones have the whole command again.
	d.failures, d.suspectsOutage = 0, true
	return d.attempt(ctx, true)
}

// attempt sends the next batch, if there is one. With split, it sends only the first event of the command that has
// failed.
func (d *delivery) attempt(ctx context.Context, split bool) (time.Duration, error) {
	var (
		events     []eventlog.Event
		from, upTo eventlog.Position
		history    string
		owed       receipt
	)
	err := d.actor.viewFor(ctx, func(v store.View) {
		if d.actor.Held() {
			// Send nothing: a backup has just been restored with sending paused (raftctl's --hold).
			return
		}
		l := d.feed.log(v.State)
		history = d.actor.history(v.Restored)
		backlog := l.Backlog(d.name)
		from = backlog.From
		if start, skips := l.WholeStart(d.name); skips && d.whole {
			from = start
		}
		split = split && from == d.failedAt // a restore may have replaced the command
		switch {
		case split:
			events, upTo = l.ReadPart(from, 1)
		// The recorded progress shows that a command was split, so a new leader carries on in the same way.
		case !d.whole && l.IsInsideCommand(from):
			events, upTo = l.ReadPart(from, d.most)
		default:
			events, upTo = l.Read(from, "", d.most)
		}
		if len(events) > 0 {
			owed = d.feed.newReceipt(l)
		}
		d.report(backlog)
	})
	switch {
	case err != nil:
		return 0, err
	case len(events) == 0:
		return worker.UntilChange, nil
	case !d.current:
		_, err = d.task.member.Node().Read(ctx)
		d.current = err == nil
		return 0, err
	}
	// Adapt the batch size: double it after a successful send, and halve it after a failure. With smaller batches, a
	// consumer that often fails midway still makes progress.
	more := min(2*d.most, maxBatchEvents)
	d.most = max(len(events)/2, 1)
	if err := d.call(ctx, history, events); err != nil {
		d.noteFailure(from, upTo, events)
		return 0, err
	}
	if split {
		more, d.accepted = 2, callSize{}
		d.logSplit(upTo)
	}
	size := sizeOfCall(events)
	d.accepted = callSize{max(d.accepted.events, size.events), max(d.accepted.bytes, size.bytes)}
	d.most, d.failures, d.owed = more, 0, &owed
	d.owed.Deliveries[d.name] = cursorOf(upTo)
	return 0, nil
}

// noteFailure counts a failed call if only splitting a command could make its batch smaller.
func (d *delivery) noteFailure(from, upTo eventlog.Position, events []eventlog.Event) {
	if from != d.failedAt {
		d.failures, d.failedAt, d.suspectsOutage = 0, from, false
	}
	if !d.whole && len(events) > 1 && events[0].End.SameCommand(upTo) && !from.SameCommand(upTo) {
		d.failures++
		size := sizeOfCall(events)
		d.suspectsOutage = d.suspectsOutage || (size.events <= d.accepted.events && size.bytes <= d.accepted.bytes)
	}
}

func (d *delivery) logSplit(at eventlog.Position) {
	if !d.loggedSplit {
		d.loggedSplit = true
		d.task.member.Logger().Warn("typed: "+d.task.name+" keeps failing with all events of a command, and sends "+
			"them in parts; let commands append fewer events at a time", "cursor", cursorOf(at))
	}
}

// call runs the user's [FeedOf.Deliver] callback. As long as this member leads, it waits even for a hung callback, so
// that calls for one consumer never overlap within a term.
func (d *delivery) call(term context.Context, history string, events []eventlog.Event) error {
	ctx, cancel := context.WithTimeout(term, sendTimeout)
	defer cancel()
	done := make(chan error, 1)
	send := func() error { return d.send(ctx, d.actor.group(), history, exportEvents(events)) }
	go func() { done <- d.task.Guard(send) }()
	select {
	case err := <-done:
		return err
	case <-term.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(sendGrace):
		d.task.member.Logger().Error("typed: " + d.task.name + " ignores the cancellation of its context, and is left running; correct the program")
		return term.Err()
	}
}

// report records the number and the age of the events not yet sent to this consumer, for the health warning.
func (d *delivery) report(b eventlog.Backlog) {
	if b.Events == 0 {
		d.task.CaughtUp()
		return
	}
	by := d.actor.now().Sub(b.Oldest)
	if b.Share >= 0.5 {
		by = max(by, worker.Tolerated)
	}
	d.task.Behind(by, fmt.Sprintf("%d events wait, the oldest since %s; they take %.0f%% of the backlog limit, "+
		"and at 100%% commands that append events are refused; repair the receiver", b.Events,
		b.Oldest.Format(time.RFC3339), 100*b.Share))
}

// cleaning returns the leader's task that proposes commands to drop the feed's old events, and to add or remove its
// consumers.
func (f *feed) cleaning() duty {
	var registered []string
	for _, d := range f.deliveries {
		registered = append(registered, d.name)
	}
	begin := func(a *actor, w *task) worker.Step {
		// current is true once this leader has done a linearizable read, and so knows all registered consumers.
		current := false
		return func(ctx context.Context) (time.Duration, error) {
			var r receipt
			var ended []string
			var due bool
			err := a.store.View(func(v store.View) {
				l := f.log(v.State)
				if ended, due = l.NeedsCleaning(registered); due {
					r = f.newReceipt(l)
				}
			})
			if err != nil || !due {
				w.CaughtUp()
				return worker.UntilChange, err
			}
			if !current {
				_, err = w.member.Node().Read(ctx)
				current = err == nil
				return 0, err
			}
			r.Ended = ended
			if err = apply(ctx, w, f.receipt, r); err != nil {
				return 0, err
			}
			for _, name := range ended {
				w.member.Logger().Warn("typed: this program lacks a delivery that an earlier one had; its "+
					"events are no longer kept", "feed", f.name, "delivery", name)
			}
			return 0, nil
		}
	}
	return duty{fmt.Sprintf("the trimming of the feed %q", f.name), warnDelivery, begin}
}
