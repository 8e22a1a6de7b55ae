package typed

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// ErrCursor means that a [Feed] can't continue from a cursor without a gap. The events after it
// were dropped, or a restore has discarded the event that it names, or it is not one of this feed.
// Read the state again, and follow from the [Log.End] that comes with it.
var ErrCursor = errors.New("the feed can't continue from this cursor")

// Event is what a command has given to [Log.Append].
type Event[T any] struct {
	// Cursor is the place just after the event. It also serves as the event's unique id.
	Cursor Cursor    `json:"cursor"`
	Time   time.Time `json:"time"` // of the command's entry
	Key    string    `json:"key"`
	Value  T         `json:"value"`
}

// Batch is what a reader of a [Feed] gets at a time.
type Batch[T any] struct {
	Events []Event[T] `json:"events"`
	// Cursor is where to continue. It also passes the events with other keys.
	Cursor Cursor `json:"cursor"`
}

// FeedOf is a feed of events with the value T. Its methods may be called concurrently.
type FeedOf[T any] struct {
	name    string
	values  *pack.Type
	poll    *QueryOf[poll, polled]
	deliver func(name string, send sender) error
}

// feed is a [FeedOf] as a machine sees it.
type feed struct {
	name       string
	eventType  reflect.Type
	log        func(state any) *eventLog
	answers    coder[polled]
	receipt    *CommandOf[receipt, struct{}]
	deliveries []string // their names
}

// Feed registers a [Log] of the state, so that readers can follow it, and the leader can deliver
// it. The function returns that field:
//
//	var news = typed.Feed(app, "news", func(s *Store) *typed.Log[Change] { return &s.News })
//
// The name must never change. Events may be read long after they were written, so T may change only
// as the state may. The options are those of the [Command] by which the leader drops old events,
// and notes the progress of deliveries.
//
// Feed panics if T would not survive encoding, if the name or the Log is taken, or if the
// application has a [Codec].
func Feed[S, T any](app *App[S], name string, log func(*S) *Log[T], opts ...Option) *FeedOf[T] {
	state := app.state.empty().(*S)
	values, err := eventType[T]()
	if app.codec != nil {
		err = errors.New("it needs the default codec")
	} else if field := log(state); field == nil || log(state) != field {
		err = errors.New("the function must return the address of a field of the state")
	} else if slices.ContainsFunc(app.feeds, func(f *feed) bool {
		return f.name != name && f.log(state) == &log(state).events
	}) { // each would end the deliveries of the other
		err = errors.New("another feed has this Log; one feed serves all readers and deliveries")
	}
	if err != nil {
		panic(fmt.Sprintf("typed.Feed %q: %v", name, err))
	}
	f := &feed{name: name, eventType: reflect.TypeFor[T]()}
	f.log = func(s any) *eventLog { return &log(s.(*S)).events }
	f.receipt = Command(app, "feed/"+name, func(s *S, _ raft.Entry, r receipt) (struct{}, error) {
		r.apply(f.log(s))
		return struct{}{}, nil
	}, opts...)
	// The query only gives the poll its name and its types: see [actor.Poll].
	query := Query(app, "feed/"+name, func(*S, poll) (polled, error) {
		return polled{}, errors.ErrUnsupported
	}, Errors(ErrCursor))
	f.answers = query.results
	_ = app.add(func() { // Query has checked that it is not too late
		query.method.feed = len(app.feeds) + 1
		app.feeds = append(app.feeds, f)
		app.duties = append(app.duties, f.cleaning())
	})
	return &FeedOf[T]{name, values, query, func(name string, send sender) error {
		return f.addDelivery(&app.registry, name, send)
	}}
}

// Follow yields the events after a cursor whose keys begin with prefix, in order, and each once.
// With an empty cursor it begins at the end of the feed. It works on any member:
//
//	for batch, err := range changes.Follow(ctx, n, "users/", cursor) {
//		if err != nil { ... }
//		for _, event := range batch.Events { ... }
//		cursor = batch.Cursor
//	}
//
// The first batch comes at once, and while nothing happens another one every few seconds. Those
// have no events, and keep the cursor from falling behind. A reader that waits costs nothing to
// commands with other keys, and lets the group sleep.
//
// An error is the last element. [ErrCursor] means that events would be missing. After any other
// error, such as that the member has been cut off for about ten election timeouts, follow from the
// last cursor on another member.
func (f *FeedOf[T]) Follow(
	ctx context.Context, to Target, prefix string, after Cursor,
) iter.Seq2[Batch[T], error] {
	return func(yield func(Batch[T], error) bool) {
		for p := (poll{Prefix: prefix, After: after}); ; p.Wait = true {
			var batch Batch[T]
			answer, err := f.ask(ctx, to, &p)
			if err == nil {
				batch.Cursor, p.After = answer.Cursor, answer.Cursor
				if batch.Events, err = f.decode(answer.Events); err != nil {
					batch, err = Batch[T]{}, querying.fail(f.poll.method, raft.NotAppended, "%w", err)
				}
			}
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}

// ask has a replica answer one poll.
func (f *FeedOf[T]) ask(ctx context.Context, to Target, p *poll) (polled, error) {
	if routed := routerOf(to); routed != nil {
		call, err := f.poll.routed(routed, p, nil)
		if call.Poll = true; err != nil {
			return polled{}, err
		}
		return f.poll.ask(ctx, routed, &call, false)
	}
	r, err := f.poll.reader(to, p)
	if err != nil {
		return polled{}, err
	}
	reply, err := r.machine.Poll(ctx, r.query.name, r.arg)
	if err != nil {
		return polled{}, err
	}
	return decodeReply(querying, r.query, f.poll.results, reply)
}

func (f *FeedOf[T]) decode(encoded []Event[[]byte]) ([]Event[T], error) {
	events := make([]Event[T], len(encoded))
	for i, e := range encoded {
		events[i] = Event[T]{Cursor: e.Cursor, Time: e.Time, Key: e.Key}
		if err := f.values.DecodeKnown(e.Value, &events[i].Value); err != nil {
			return nil, fmt.Errorf("%w: this program can't read event %s of the feed %q: %w",
				raft.ErrFormat, e.Cursor, f.name, err)
		}
	}
	return events, nil
}

// Deliver has the leader of each group pass the feed's events to send: in order, and at least once.
// Call it before the first member starts, in the same way in all processes. The name tells the
// deliveries of a feed apart; a new one begins with the oldest event that is left.
//
// After an error or a panic, send gets those events again, fewer at a time and after a pause that
// grows to 15 seconds. Its context ends after a minute, or when the member no longer leads. Events
// are also repeated after an election or a restore, so let the receiver skip the [Event].Cursor
// that it has seen. A former leader's last call may arrive late.
//
// No event is dropped before it is delivered. When one has waited for a minute, the verdict warns.
// When eight times the limit of the [Log] is waiting, the group refuses commands with
// [raft.ErrBusy] until send succeeds. To give events up instead, let send return nil for those that
// are too old.
//
// Deliver panics if the name is taken, or if a member has started.
func (f *FeedOf[T]) Deliver(
	name string, send func(ctx context.Context, group string, events []Event[T]) error,
) {
	err := f.deliver(name, func(ctx context.Context, group string, encoded []Event[[]byte]) error {
		events, err := f.decode(encoded)
		if err != nil {
			return err
		}
		return send(ctx, group, events)
	})
	if err != nil {
		panic(fmt.Sprintf("typed: Deliver %q of the feed %q: %v", name, f.name, err))
	}
}
