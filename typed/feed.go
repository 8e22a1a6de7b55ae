package typed

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// ErrCursor means that a [Feed] can't continue from a cursor without a gap. Either the events after the cursor were
// dropped, or a restore has discarded the cursor's event, or the cursor belongs to another feed. To recover, run a
// query that returns both the current data and [Log.End], and follow the feed from that new cursor.
var ErrCursor = errors.New("the feed can't continue from this cursor")

// Event is an event that a command has added with [Log.Append], as readers of a [Feed] receive it.
type Event[T any] struct {
	// Cursor is the place just after the event. An event that is sent again has the same cursor.
	Cursor Cursor    `json:"cursor"`
	Time   time.Time `json:"time"` // the time of the command's entry
	Key    string    `json:"key"`
	Value  T         `json:"value"`
	// History identifies the group's timeline at the time when the event was sent. Compare it only for equality. It is
	// the same on all members, and survives elections, restarts and moves of replicas.
	//
	// It changes when the group may have lost or repeated entries: after a restore, an import or a forced recovery, and
	// when the group is recreated under the same name. The commands and alarms behind earlier events may then have been
	// undone, and may run again. Their events then get new cursors.
	History string `json:"history,omitempty" codec:"-"`
	// More is true if this event is the last in a call of a [FeedOf.Deliver] function, and further events of its command
	// follow in the next call. It is false unless that command had to be split, and always for readers.
	More bool `json:"more,omitempty" codec:"-"`
}

// Batch is a list of events that [FeedOf.Follow] yields in one iteration, with the cursor from which to continue.
type Batch[T any] struct {
	Events []Event[T] `json:"events"`
	// Cursor is where to continue. It also advances past events whose keys don't match the prefix.
	Cursor Cursor `json:"cursor"`
}

// FeedOf is a feed of events with the value T. Its methods may be called concurrently.
type FeedOf[T any] struct {
	*feed
	poll *QueryOf[poll, polled]
}

// feed is the non-generic part of a [FeedOf].
type feed struct {
	name       string
	eventType  reflect.Type
	values     *pack.Type
	log        func(state any) *eventlog.Log
	answers    wire.Coder
	receipt    *CommandOf[receipt, struct{}]
	deliveries []destination
}

// Feed publishes the events in a [Log] field of the state. Readers can then stream them with [FeedOf.Follow], and the
// leader can push them to consumers with [FeedOf.Deliver]. The function argument returns the address of the field:
//
//	var news = typed.Feed(app, "news", func(s *Store) *typed.Log[Change] { return &s.News })
//
// The name must never change. Events may be read long after they were written, so changes to T must follow the same
// compatibility rules as changes to the state. Feed registers an internal [Command] that drops old events and records
// which were delivered, and opts apply to that command.
//
// Feed panics if T would not survive encoding, if the name or the Log is taken, or if the
// application has a [Codec].
func Feed[S, T any](app *App[S], name string, log func(*S) *Log[T], opts ...Option) *FeedOf[T] {
	state := app.registry.state.Empty().(*S)
	values, err := eventType[T]()
	if app.registry.codec != nil {
		err = errors.New("it needs the default codec")
	} else if field := log(state); field == nil || log(state) != field {
		err = errors.New("the function must return the address of a field of the state")
	} else if slices.ContainsFunc(app.registry.feeds, func(f *feed) bool {
		return f.name != name && f.log(state) == &log(state).events
	}) {
		// Two feeds can't share a Log. The Log stores each consumer's progress, and each feed would delete the progress
		// of the other feed's consumers as obsolete.
		err = errors.New("another feed has this Log; one feed serves all readers and deliveries")
	}
	if err != nil {
		panic(fmt.Sprintf("typed.Feed %q: %v", name, err))
	}
	f := &feed{name: name, eventType: reflect.TypeFor[T](), values: values.packed}
	f.log = func(s any) *eventlog.Log { return &log(s.(*S)).events }
	f.receipt = Command(app, "feed/"+name, func(s *S, _ raft.Entry, r receipt) (struct{}, error) {
		r.apply(f.log(s))
		return struct{}{}, nil
	}, opts...)
	// Register a query only to declare the name and types of feed reads. Its handler never runs, because [actor.Poll]
	// serves those reads.
	query := Query(app, "feed/"+name, func(*S, poll) (polled, error) {
		return polled{}, errors.ErrUnsupported
	}, Errors(ErrCursor))
	// Ignore the error, because pollAnswer is a fixed type that can always be encoded.
	f.answers, _ = wire.NewCoder(reflect.TypeFor[pollAnswer](), nil)
	// Ignore the error. app.add fails only if registration is closed, and in that case the calls above have already
	// panicked.
	_ = app.registry.add(func() {
		query.method.feed = len(app.registry.feeds) + 1
		app.registry.feeds = append(app.registry.feeds, f)
	})
	return &FeedOf[T]{f, query}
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
// The events of one command are never split across batches. The first batch comes at once. While no event matches, an
// empty batch comes every few seconds to keep the cursor current. A waiting reader does not slow down commands that
// append other keys, and does not keep the group from quiescing.
//
// An error ends the iteration. [ErrCursor] means that events would be missing. After any other error, call Follow on
// another member with the last cursor. For example, Follow fails if the member has been cut off or behind for about ten
// election timeouts.
func (f *FeedOf[T]) Follow(
	ctx context.Context, to Target, prefix string, after Cursor,
) iter.Seq2[Batch[T], error] {
	return func(yield func(Batch[T], error) bool) {
		for p := (poll{Prefix: prefix, After: after}); ; p.Wait = true {
			var batch Batch[T]
			answer, err := f.askForWholeCommands(ctx, to, p)
			if err == nil {
				batch.Cursor, p.After = answer.Cursor, answer.Cursor
				if batch.Events, err = f.decode(answer.Events, answer.History); err != nil {
					batch, err = Batch[T]{}, querying.fail(f.poll.method, raft.NotAppended, "%w", err)
				}
			}
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}

// askForWholeCommands polls for events. If the size limit cuts the answer off among the events of one command, it polls
// for the rest and joins the answers.
func (f *FeedOf[T]) askForWholeCommands(ctx context.Context, to Target, p poll) (pollAnswer, error) {
	answer, err := f.ask(ctx, to, p)
	for err == nil && answer.Partial {
		begun := answer.Events
		answer, err = f.ask(ctx, to, poll{Prefix: p.Prefix, After: answer.Cursor})
		answer.Events = append(begun, answer.Events...)
	}
	return answer, err
}

// ask sends one poll for events to a replica of the group, and decodes the answer.
func (f *FeedOf[T]) ask(ctx context.Context, to Target, p poll) (pollAnswer, error) {
	routed := routerOf(to)
	if routed == nil {
		return f.poll.method.pollMember(ctx, to, p)
	}
	call, err := f.poll.method.routed(routed, new(p), nil)
	if err != nil {
		return pollAnswer{}, err
	}
	call.Poll = true
	reply, err := routed.Query(ctx, call)
	if err != nil {
		return pollAnswer{}, err
	}
	var answer pollAnswer
	err = decodeReply(querying, f.poll.method, f.answers, reply, &answer)
	return answer, err
}

// decode decodes the values of events. It fails if an event has a field that T lacks, because the other fields could
// mean something else without that field.
func (f *FeedOf[T]) decode(encoded []Event[[]byte], history string) ([]Event[T], error) {
	events := make([]Event[T], len(encoded))
	for i, e := range encoded {
		events[i] = Event[T]{Cursor: e.Cursor, Time: e.Time, Key: e.Key, History: history, More: e.More}
		if err := f.values.Decode(e.Value, &events[i].Value); err != nil {
			return nil, fmt.Errorf("%w: this program can't read event %s of the feed %q: %w",
				raft.ErrFormat, e.Cursor, f.name, err)
		}
	}
	return events, nil
}

// Deliver registers a consumer of the feed. The leader of each group calls the send function with the feed's events, in
// order and at least once. The name identifies the consumer, and a new name starts at the oldest retained event. Call
// Deliver before the first member starts, in the same way in all processes.
//
// If the function fails or panics, it is retried with smaller batches, and with a backoff of up to 15 seconds. Its
// context is canceled after a minute, or when the member loses leadership. Events may also be repeated after an
// election, and a former leader's last call may arrive late. A repeated event has the same [Event].Cursor.
//
// The events of one command come in one call, unless that call keeps failing. After three failures, or twelve if an
// outage is the likelier cause, the function gets the command's first event alone. If that succeeds, the rest follows in
// parts, and [Event].More marks each part but the last. [FeedOf.DeliverWhole] forbids that.
//
// After a backup is restored, alarms may fire again and clients may repeat commands. The resulting events have new
// cursors, and a new [Event].History reveals the restore. For an effect that must happen only once, such as a payment,
// put an ID from the state into the event, and let the receiver skip IDs that it has seen.
//
// No event is dropped before it is delivered, and deleting a group waits for its events. node.Node.Health warns when an
// event has waited for a minute. When undelivered events reach eight times the size limit of the [Log], commands that
// append to it fail with [raft.ErrBusy], until events are delivered or [Log.SetLimit] raises the limit. To discard old
// events instead, return nil without sending them.
//
// Deliver panics if the name is taken, or if a member has started. In a test, use [FeedOf.WithDelivery].
func (f *FeedOf[T]) Deliver(
	name string, send func(ctx context.Context, group string, events []Event[T]) error,
) {
	f.deliver(destination{name: name, send: f.sender(send)})
}

// DeliverWhole is like [FeedOf.Deliver], but never splits the events of a command. Use it for a receiver that must apply
// them in one transaction. A command that is too large for the receiver then blocks the delivery, until the receiver
// or the program is changed.
//
// A new consumer starts at the oldest command of which the [Log] still has all events. A consumer may change between
// Deliver and DeliverWhole, and keeps its position.
func (f *FeedOf[T]) DeliverWhole(
	name string, send func(ctx context.Context, group string, events []Event[T]) error,
) {
	f.deliver(destination{name: name, send: f.sender(send), whole: true})
}

func (f *feed) deliver(d destination) {
	if err := f.addDelivery(d); err != nil {
		panic(fmt.Sprintf("typed: Deliver %q of the feed %q: %v", d.name, f.name, err))
	}
}

// WithDelivery wraps newMachine so that the state machines that it creates pass the feed's events to the send function.
// This replaces the function of any consumer of the same name from [FeedOf.Deliver] or [FeedOf.DeliverWhole], for those
// state machines only. So tests that share an application can each have their own receiver:
//
//	g := rafttest.New(t, 3, changes.WithDelivery(app.NewMachine, "webhook", send))
//
// The returned function panics if newMachine returns a state machine of another application.
func (f *FeedOf[T]) WithDelivery(
	newMachine func() fsm.StateMachine, name string, send func(ctx context.Context, group string, events []Event[T]) error,
) func() fsm.StateMachine {
	return func() fsm.StateMachine {
		sm := newMachine()
		m := localOf(sm)
		if m == nil || m.app != f.poll.method.app {
			panic(fmt.Sprintf("typed: WithDelivery %q of the feed %q: the state machine, a %T, is not from NewMachine of "+
				"the feed's App", name, f.name, sm))
		}
		m.setDelivery(f.poll.method.feed-1, destination{name: name, send: f.sender(send)})
		return sm
	}
}

func (f *FeedOf[T]) sender(send func(context.Context, string, []Event[T]) error) sender {
	return func(ctx context.Context, group, history string, encoded []Event[[]byte]) error {
		events, err := f.decode(encoded, history)
		if err != nil {
			return err
		}
		return send(ctx, group, events)
	}
}
