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

// receipt is the command by which a leader notes the progress of a delivery.
type receipt struct {
	Delivery string
	UpTo     Cursor // empty: the delivery only begins
	Ended    bool   // the program no longer has it
}

func (r receipt) apply(l *eventLog) {
	if r.Ended {
		l.forget(r.Delivery)
		return
	}
	upTo, _ := r.UpTo.position()
	l.delivered(r.Delivery, upTo)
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
		begun  bool
	)
	err := d.actor.viewFor(ctx, func(s any) {
		l := d.feed.log(s)
		var p progress
		p, begun = l.progressOf(d.name)
		events, upTo = l.read(l.at(p.count), "", d.most)
		d.report(l, p)
	})
	switch {
	case err != nil:
		return 0, err
	case len(events) == 0 && (begun || !d.actor.upgraded()):
		return untilChange, nil
	case !d.current:
		_, err = d.worker.member.Node().Read(ctx)
		d.current = err == nil
		return 0, err
	case !begun: // have the log keep the events, if possible before a burst of them exceeds its limit
		err = apply(ctx, d.worker, d.feed.receipt, receipt{Delivery: d.name})
		if len(events) == 0 && errors.Is(err, raft.ErrVersion) { // some member lacks the feed
			return untilChange, nil
		}
		return 0, err
	}
	// A sender that handles one event at a time, and fails now and then, must still get through. So
	// a failure, which may be a panic, halves the batch.
	more := min(2*d.most, maxBatchEvents)
	d.most = max(len(events)/2, 1)
	if err := d.call(ctx, events); err != nil {
		return 0, err
	}
	d.most, d.owed = more, &receipt{Delivery: d.name, UpTo: upTo.cursor()}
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

// cleaning returns the duty that ends the deliveries which the program no longer has. It waits
// until their room is used up, because the next leader's program may still have them.
func (f *feed) cleaning() duty {
	begin := func(a *actor, w *worker) step {
		return func(ctx context.Context) (time.Duration, error) {
			var ended *receipt
			err := a.view(func(s any) {
				l := f.log(s)
				for _, p := range l.deliveries {
					if !slices.Contains(f.deliveries, p.name) && l.backlogShare(p) >= 1 {
						ended = &receipt{Delivery: p.name, Ended: true}
					}
				}
			})
			if w.caughtUp(); err != nil || ended == nil {
				return untilChange, err
			}
			w.member.Logger().Warn("typed: this program lacks a delivery that an earlier one had; its "+
				"events are no longer kept", "feed", f.name, "delivery", ended.Delivery)
			return 0, apply(ctx, w, f.receipt, *ended)
		}
	}
	return duty{fmt.Sprintf("the cleaning of the feed %q", f.name), warnDelivery, begin}
}

// fullBacklog returns why the group takes no commands, if a delivery has used up its room.
func (f *feed) fullBacklog(l *eventLog) error {
	for _, p := range l.deliveries {
		if l.backlogShare(p) >= 1 && slices.Contains(f.deliveries, p.name) {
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
		if err := f.fullBacklog(l); err != nil {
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
