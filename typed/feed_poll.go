package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file serves the long polls with which [FeedOf.Follow] reads events. A replica keeps no state about a reader
// between polls, so any replica can answer the next poll.

// poll is a feed reader's request for the events after a cursor.
type poll struct {
	Prefix string
	After  Cursor
	// Wait makes the request a long poll. If no event matches, the replica waits a few election timeouts for one.
	// Before it returns an empty answer, it checks that it is still in contact with its group.
	Wait bool
}

// polled is the declared result type of the query that reads a feed. Don't change it: users' rafttest.Schema tests
// would fail.
type polled Batch[[]byte]

// pollAnswer is the response to a feed reader's request for events.
type pollAnswer struct {
	Events []Event[[]byte]
	Cursor Cursor
	// History is set if there are events.
	History string
	// Partial is true if the size limit has cut the answer off among the events of one command. The reader must poll
	// again for the rest.
	Partial bool
}

const (
	// maxBatchEvents limits how many of a feed's events a reader or consumer gets at once. If a single command has
	// appended more than that, its events still form one batch.
	maxBatchEvents = 1000
	// maxAnswerBytes limits the size of the events in one response to a feed reader, so that the response fits into a
	// network message. This limit applies even if it splits the events of one command.
	maxAnswerBytes = 4 << 20
)

// exportEvents returns events as they are sent to readers and consumers.
func exportEvents(events []eventlog.Event) (all []Event[[]byte]) {
	all = slices.Grow(all, len(events))
	for _, e := range events {
		all = append(all, Event[[]byte]{Cursor: cursorOf(e.End), Time: e.Time, Key: e.Key, Value: []byte(e.Value), More: e.More})
	}
	return all
}

// newAnswer returns an answer with as many of the events as fit into maxAnswerBytes.
func newAnswer(events []Event[[]byte], end eventlog.Position, history string) pollAnswer {
	bytes := 0
	for i := range events {
		if bytes >= maxAnswerBytes {
			return pollAnswer{events[:i], events[i-1].Cursor, history, true}
		}
		bytes += eventlog.EventOverhead + len(events[i].Key) + len(events[i].Value)
	}
	return pollAnswer{events, cursorOf(end), history, false}
}

// Poll implements bridge.Machine.
func (a *actor) Poll(ctx context.Context, name string, arg []byte) ([]byte, error) {
	q := a.app.queries[name]
	var p poll
	if q == nil || q.feed == 0 || q.args.Packed.Decode(arg, &p) != nil {
		return nil, fmt.Errorf("%w: the program of the replica that was asked has no feed %.255q",
			raft.ErrVersion, name)
	}
	answer, err := a.poll(ctx, q.feed-1, p)
	switch {
	case errors.Is(err, ErrCursor):
		return q.refusalReply(err), nil
	case err != nil:
		return nil, err
	}
	return wire.EncodeResult(a.feeds[q.feed-1].answers, &answer), nil
}

// pollMember is like [actor.Poll] for a reader in the member's own process, which needs no encoding.
func (m *method) pollMember(ctx context.Context, to Target, p poll) (pollAnswer, error) {
	r, err := m.readerOf(to)
	if err != nil {
		return pollAnswer{}, err
	}
	answer, err := r.machine.poll(ctx, m.feed-1, p)
	if errors.Is(err, ErrCursor) {
		// Return the same refusal as another process would.
		err = m.refusalOf(querying, m.refusalReply(err)[1:])
	}
	return answer, err
}

func (a *actor) poll(ctx context.Context, feed int, p poll) (pollAnswer, error) {
	at, valid := eventlog.ParsePosition(string(p.After))
	if !valid && p.After != "" {
		return pollAnswer{}, fmt.Errorf("%w: %.40q is no cursor", ErrCursor, p.After)
	}
	readers := &a.readers[feed]
	// The loop variable becomes true once this member has caught up with the leader.
	for current := false; ; {
		var events []eventlog.Event
		var history string
		var gap error
		var waiting *eventlog.Waiting
		err := a.viewFor(ctx, func(v store.View) {
			l := a.feeds[feed].log(v.State)
			if !valid && current {
				at, valid = l.End(), true
			}
			gap = gapAfter(l, at)
			if valid && gap == nil {
				events, at = l.Read(at, p.Prefix, maxBatchEvents)
				if len(events) > 0 {
					history = a.history(v.Restored)
				} else if p.Wait {
					waiting = readers.Add(p.Prefix, at)
				}
			}
		})
		switch {
		case err != nil:
			return pollAnswer{}, err
		case gap != nil && current:
			return pollAnswer{}, gap
		// This member may lag, so catch up with the leader and retry. Only then can it reject an unknown cursor, or
		// resolve an empty cursor to the end of the feed.
		case gap != nil || !valid:
			err, current = a.catchUp(ctx), true
		case waiting == nil:
			return newAnswer(exportEvents(events), at, history), nil
		default:
			// Read once more even without news, because the check may wait until the member has caught up.
			at, p.Wait = a.await(ctx, readers, waiting)
			err = a.awaitKeepsUp(ctx)
		}
		if err != nil {
			return pollAnswer{}, err
		}
	}
}

// gapAfter returns an error that wraps [ErrCursor] if the log can't continue from p without a gap.
func gapAfter(l *eventlog.Log, p eventlog.Position) error {
	switch {
	case l.Has(p):
		return nil
	case l.DroppedAfter(p) > 0:
		return fmt.Errorf("%w: the %d events after it were dropped; read the state again, and follow "+
			"from there", ErrCursor, l.DroppedAfter(p))
	}
	return fmt.Errorf("%w: it is from before the group was restored, or from another feed or group; "+
		"read the state again, and follow from there", ErrCursor)
}

// viewFor is like [store.Store.View], but fails if the member has stopped or diverged, or ctx has ended.
func (a *actor) viewFor(ctx context.Context, f func(store.View)) error {
	if err := a.member.checkSound(); err != nil {
		return err
	}
	_, err := node.Query(ctx, a.member.Node(), func() (struct{}, error) {
		return struct{}{}, a.store.View(f)
	}, readStale...)
	return err
}

// await blocks until an event may match a reader's prefix, or for a limited time. It returns the position up to which
// no event matches, and whether the reader was woken.
func (a *actor) await(ctx context.Context, r *eventlog.Readers, w *eventlog.Waiting) (eventlog.Position, bool) {
	select {
	case <-w.Woken():
	case <-time.After(a.quiet()):
	case <-a.member.Life().Done():
	case <-ctx.Done():
	}
	return r.Remove(w)
}
