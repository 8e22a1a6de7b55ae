package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// sender is the non-generic form of the callback that the user passes to [FeedOf.Deliver]. It takes the events still
// encoded.
type sender func(ctx context.Context, group, history string, events []Event[[]byte]) error

// destination is a consumer of a feed's events: the name and the callback that were passed to [FeedOf.Deliver].
type destination struct {
	name string
	send sender
}

func indexOfDelivery(all []destination, name string) int {
	return slices.IndexFunc(all, func(d destination) bool { return d.name == name })
}

// sendTimeout limits one call of the user's [FeedOf.Deliver] callback, which could otherwise hang forever on a dead
// connection.
const sendTimeout = time.Minute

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

func (f *feed) newReceipt() receipt {
	r := receipt{Deliveries: map[string]Cursor{}}
	for _, d := range f.deliveries {
		r.Deliveries[d.name] = ""
	}
	return r
}

func (r receipt) apply(l *eventLog) {
	for name, cursor := range r.Deliveries { // order: any map order works, because l sorts its deliveries by name
		upTo, _ := cursor.position()
		l.delivered(name, upTo)
	}
	for _, name := range r.Ended {
		l.forget(name)
	}
	l.trim(l.maxBytes())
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
		f.deliveries[i] = d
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
			begin: func(a *actor, w *worker) step {
				return (&delivery{actor: a, worker: w, feed: f, destination: to, most: maxBatchEvents}).step
			},
		})
	}
	return all
}

// delivery is the leader's task that sends a feed's events to one consumer registered with [FeedOf.Deliver].
type delivery struct {
	actor  *actor
	worker *worker
	feed   *feed
	destination

	// current is true once this leader has done a linearizable read, and so knows which events earlier leaders have
	// recorded as sent.
	current bool
	most    int // maximum number of events in one call of send
	// owed is the command that records the last sent batch as delivered. It is nil once that command has been applied.
	owed *receipt
}

func (d *delivery) step(ctx context.Context) (time.Duration, error) {
	if d.owed != nil {
		err := apply(ctx, d.worker, d.feed.receipt, *d.owed)
		if err == nil {
			d.owed = nil
		}
		return 0, err
	}
	var (
		events  []Event[[]byte]
		upTo    position
		history string
	)
	err := d.actor.viewFor(ctx, func(s any) {
		if d.actor.Held() {
			// Send nothing: a backup has just been restored with sending paused (raftctl's --hold).
			return
		}
		l := d.feed.log(s)
		history = d.actor.history()
		p, _ := l.progressOf(d.name)
		events, upTo = l.read(l.at(p.count), "", d.most)
		d.report(l, p)
	})
	switch {
	case err != nil:
		return 0, err
	case len(events) == 0:
		return untilChange, nil
	case !d.current:
		_, err = d.worker.member.Node().Read(ctx)
		d.current = err == nil
		return 0, err
	}
	// Adapt the batch size: double it after a successful send, and halve it after a failure. With smaller batches, a
	// consumer that often fails midway still makes progress.
	more := min(2*d.most, maxBatchEvents)
	d.most = max(len(events)/2, 1)
	if err := d.call(ctx, history, events); err != nil {
		return 0, err
	}
	d.most, d.owed = more, new(d.feed.newReceipt())
	d.owed.Deliveries[d.name] = upTo.cursor()
	return 0, nil
}

// call runs the user's [FeedOf.Deliver] callback. As long as this member leads, it waits even for a hung callback, so
// that calls for one consumer never overlap within a term.
func (d *delivery) call(term context.Context, history string, events []Event[[]byte]) error {
	ctx, cancel := context.WithTimeout(term, sendTimeout)
	defer cancel()
	done := make(chan error, 1)
	send := func() error { return d.send(ctx, d.actor.group(), history, events) }
	go func() { done <- d.worker.guard(send) }()
	select {
	case err := <-done:
		return err
	case <-term.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(sendGrace):
		d.worker.member.Logger().Error("typed: " + d.worker.name + " ignores the cancellation of its context, and is left running; correct the program")
		return term.Err()
	}
}

// report records the number and the age of the events not yet sent to this consumer, for the health warning.
func (d *delivery) report(l *eventLog, p progress) {
	waiting := l.after(p.count)
	if len(waiting) == 0 {
		d.worker.caughtUp()
		return
	}
	oldest, share := time.Unix(0, waiting[0].time).UTC(), l.backlogShare(p)
	by := d.actor.now().Sub(oldest)
	if share >= 0.5 {
		by = max(by, tolerated)
	}
	d.worker.behind(by, fmt.Sprintf("%d events wait, the oldest since %s; they take %.0f%% of the backlog limit, "+
		"and at 100%% commands that append events are refused; repair the receiver", len(waiting),
		oldest.Format(time.RFC3339), 100*share))
}

// cleaning returns the leader's task that proposes commands to drop the feed's old events, and to add or remove its
// consumers.
func (f *feed) cleaning() duty {
	begin := func(a *actor, w *worker) step {
		return func(ctx context.Context) (time.Duration, error) {
			var ended []string
			var due bool
			err := a.view(func(s any) { ended, due = f.log(s).needsCleaning(f.deliveries) })
			if err != nil || !due {
				w.caughtUp()
				return untilChange, err
			}
			r := f.newReceipt()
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

// needsCleaning reports whether old events should be dropped, or consumers added or removed. It takes the consumers
// that this binary has registered, and also returns the names to remove.
//
// An unregistered consumer is removed only when its backlog is full, because the next leader's binary may still
// register it. A new consumer is added at the first event, so that it misses none.
func (l *eventLog) needsCleaning(deliveries []destination) (ended []string, due bool) {
	for _, p := range l.deliveries {
		if indexOfDelivery(deliveries, p.name) < 0 && l.backlogShare(p) >= 1 {
			ended = append(ended, p.name)
		}
	}
	for _, d := range deliveries {
		if _, begun := l.findDelivery(d.name); !begun && len(l.events) > 0 {
			due = true
		}
	}
	surplus := l.bytesUpTo(l.surplus(l.maxBytes())) - l.droppedBytes
	return ended, due || ended != nil || surplus > l.maxBytes()/4
}
