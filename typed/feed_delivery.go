package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// sender is the function of [FeedOf.Deliver].
type sender func(ctx context.Context, group string, events []Event[[]byte]) error

// sendTimeout ends a call of a sender, whose connection may hang for good.
const sendTimeout = time.Minute

// sendGrace is how long a member that stops waits for a sender that ignores its context.
const sendGrace = 5 * time.Second

// receipt is the command by which a leader notes the progress of its deliveries, and drops old
// events. It names all of them, so none can miss an event for not having begun yet. And there is
// none before the first event, so an unused feed can stop no member of an earlier release.
type receipt struct {
	Deliveries map[string]Cursor // up to where each has sent; empty: no news
	Ended      []string          // those that the program no longer has
}

func (f *feed) newReceipt() receipt {
	r := receipt{Deliveries: map[string]Cursor{}}
	for _, name := range f.deliveries {
		r.Deliveries[name] = ""
	}
	return r
}

func (r receipt) apply(l *eventLog) {
	for name, cursor := range r.Deliveries { // order: the log keeps them sorted
		upTo, _ := cursor.position()
		l.delivered(name, upTo)
	}
	for _, name := range r.Ended {
		l.forget(name)
	}
	l.trim(l.maxBytes())
}

func (f *feed) addDelivery(app *registry, name string, send sender) error {
	var taken bool
	err := app.add(func() {
		if taken = slices.Contains(f.deliveries, name); taken {
			return
		}
		f.deliveries = append(f.deliveries, name)
		app.duties = append(app.duties, duty{
			name: fmt.Sprintf("the delivery %q of the feed %q", name, f.name), warning: warnDelivery,
			begin: func(a *actor, w *worker) step {
				d := &delivery{actor: a, worker: w, feed: f, name: name, send: send}
				d.most = maxBatchEvents
				return d.step
			},
		})
	})
	if taken {
		return errors.New("the name is taken")
	}
	return err
}

// delivery is a [FeedOf.Deliver] on a leader.
type delivery struct {
	actor  *actor
	worker *worker
	feed   *feed
	name   string
	send   sender

	current bool     // the state has the receipts of earlier leaders
	most    int      // events in a call of send
	owed    *receipt // for what was sent; nil: all is noted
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
		events []Event[[]byte]
		upTo   position
	)
	err := d.actor.viewFor(ctx, func(s any) {
		l := d.feed.log(s)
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
	// A sender that handles one event at a time, and fails now and then, must still get through. So
	// a failure, which may be a panic, halves the batch.
	more := min(2*d.most, maxBatchEvents)
	d.most = max(len(events)/2, 1)
	if err := d.call(ctx, events); err != nil {
		return 0, err
	}
	d.most, d.owed = more, new(d.feed.newReceipt())
	d.owed.Deliveries[d.name] = upTo.cursor()
	return 0, nil
}

// call calls the sender. One that hangs is left behind only when the term has ended, so a leader
// has one call at a time.
func (d *delivery) call(term context.Context, events []Event[[]byte]) error {
	ctx, cancel := context.WithTimeout(term, sendTimeout)
	defer cancel()
	done := make(chan error, 1)
	send := func() error { return d.send(ctx, d.actor.group(), events) }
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
		d.worker.member.Logger().Error("typed: " + d.worker.name + " ignores the end of its context, " +
			"and is left running; correct the program")
		return term.Err()
	}
}

// report tells the worker how far the delivery is behind.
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
	d.worker.behind(by, fmt.Sprintf("%d events wait, the oldest since %s; they take %.0f%% of their "+
		"room, and at 100%% commands are refused; repair the receiver", len(waiting),
		oldest.Format(time.RFC3339), 100*share))
}

// cleaning returns the duty that sends the receipts which no delivery owes.
func (f *feed) cleaning() duty {
	begin := func(a *actor, w *worker) step {
		return func(ctx context.Context) (time.Duration, error) {
			var ended []string
			var due bool
			err := a.view(func(s any) { ended, due = f.needsCleaning(f.log(s)) })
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
	return duty{fmt.Sprintf("the cleaning of the feed %q", f.name), warnDelivery, begin}
}

// needsCleaning reports whether a log has enough events to drop, or does not have the program's
// deliveries. The next leader's program may have others. So a new one is noted with the first
// event, and one that this program lacks is ended only when its room is used up.
func (f *feed) needsCleaning(l *eventLog) (ended []string, due bool) {
	for _, p := range l.deliveries {
		if !slices.Contains(f.deliveries, p.name) && l.backlogShare(p) >= 1 {
			ended = append(ended, p.name)
		}
	}
	for _, name := range f.deliveries {
		if _, begun := l.findDelivery(name); !begun && len(l.events) > 0 {
			due = true
		}
	}
	surplus := l.bytesUpTo(l.surplus(l.maxBytes())) - l.droppedBytes
	return ended, due || ended != nil || surplus > l.maxBytes()/4
}

// fullBacklog returns why the group takes no commands, if a delivery has used up its room.
func (f *feed) fullBacklog(l *eventLog) error {
	for _, name := range f.deliveries {
		if p, _ := l.progressOf(name); l.backlogShare(p) >= 1 {
			return fmt.Errorf("%w: %d events of the feed %q wait for the delivery %q, and there is no "+
				"room for more; commands work again once it succeeds", raft.ErrBusy, l.count()-p.count,
				f.name, p.name)
		}
	}
	return nil
}

// feedsChanged follows a change of the state. The caller holds that for writing.
func (a *actor) feedsChanged(state any) {
	var refusal *error
	for i, f := range a.app.feeds {
		l := f.log(state)
		a.readers[i].notify(l)
		if err := f.fullBacklog(l); err != nil && a.member != nil { // a simulation delivers nothing
			refusal = new(err)
		}
	}
	a.backlogged.Store(refusal)
}

// admit returns why there is no room for a command. It is no part of applying, so members need not
// agree on it.
func (a *actor) admit(c *envelope) error {
	refusal := a.backlogged.Load()
	if refusal == nil || slices.ContainsFunc(a.app.feeds, func(f *feed) bool {
		return f.receipt.method.name == string(c.name)
	}) {
		return nil
	}
	return *refusal
}
