package typed

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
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
// would fail, and release 7 of this library would reject the query.
type polled Batch[[]byte]

// pollAnswer is the response to a feed reader's request for events. It must stay decodable as [polled], for readers on
// release 7 of this library.
type pollAnswer struct {
	Events  []Event[[]byte]
	Cursor  Cursor
	History string
	// Partial is true if the size limit has cut the answer off among the events of one command. The reader must poll
	// again for the rest.
	Partial bool
}

const (
	// maxBatchEvents and maxBatchBytes limit how many of a feed's events a reader or consumer gets at once. If a single
	// command has appended more than that, its events still form one batch.
	maxBatchEvents, maxBatchBytes = 1000, 256 << 10
	// maxAnswerBytes limits the size of the events in one response to a feed reader, so that the response fits into a
	// network message. This limit applies even if it splits the events of one command.
	maxAnswerBytes = 4 << 20
)

// read returns a batch of the events after p whose keys start with prefix, and the position to continue from. The int
// argument limits the number of events. The events of one command are never split, even if they alone exceed that
// limit.
func (l *eventLog) read(p position, prefix string, most int) ([]Event[[]byte], position) {
	var batch []Event[[]byte]
	events, bytes := l.after(p.count), 0
	for len(events) > 0 && len(batch) < most && bytes < maxBatchBytes {
		earlier, end := len(batch), p
		for entry := events[0].index; len(events) > 0 && events[0].index == entry; events = events[1:] {
			e := &events[0]
			end = position{end.count + 1, e.stamp()}
			if strings.HasPrefix(e.key, prefix) {
				batch = append(batch, e.export(end))
				bytes += len(e.key) + len(e.value)
			}
		}
		if earlier > 0 && (len(batch) > most || bytes > maxBatchBytes) {
			return batch[:earlier], p
		}
		p = end
	}
	return batch, p
}

// export returns e as it is sent to readers and consumers. end is the position just after e.
func (e *storedEvent) export(end position) Event[[]byte] {
	return Event[[]byte]{Cursor: end.cursor(), Time: time.Unix(0, e.time).UTC(), Key: e.key, Value: []byte(e.value)}
}

// newAnswer returns an answer with as many of the events as fit into maxAnswerBytes.
func newAnswer(events []Event[[]byte], end position, history string) pollAnswer {
	bytes := 0
	for i := range events {
		if bytes >= maxAnswerBytes {
			return pollAnswer{events[:i], events[i-1].Cursor, history, true}
		}
		bytes += eventOverhead + len(events[i].Key) + len(events[i].Value)
	}
	return pollAnswer{events, end.cursor(), history, false}
}

// Poll implements bridge.Machine.
func (a *actor) Poll(ctx context.Context, name string, arg []byte) ([]byte, error) {
	q := a.app.queries[name]
	var p poll
	if q == nil || q.feed == 0 || q.args.packed.Decode(arg, &p) != nil {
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
	return resultReply(a.feeds[q.feed-1].answers, &answer), nil
}

func (a *actor) poll(ctx context.Context, feed int, p poll) (pollAnswer, error) {
	at, valid := p.After.position()
	if !valid && p.After != "" {
		return pollAnswer{}, fmt.Errorf("%w: %.40q is no cursor", ErrCursor, p.After)
	}
	readers := &a.readers[feed]
	// The loop variable becomes true once this member has caught up with the leader.
	for current := false; ; {
		var events []Event[[]byte]
		var history string
		var gap error
		var waiting *waiting
		err := a.viewFor(ctx, func(s any) {
			l := a.feeds[feed].log(s)
			history = a.history()
			if !valid && current {
				at, valid = l.end(), true
			}
			gap = l.gapAfter(at)
			if valid && gap == nil {
				events, at = l.read(at, p.Prefix, maxBatchEvents)
				if len(events) == 0 && p.Wait {
					waiting = readers.add(p.Prefix, at)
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
			return newAnswer(events, at, history), nil
		default:
			var news bool
			at, news = a.await(ctx, readers, waiting)
			if !news {
				return pollAnswer{Cursor: at.cursor()}, a.checkContact(ctx)
			}
		}
		if err != nil {
			return pollAnswer{}, err
		}
	}
}

// gapAfter returns an error that wraps [ErrCursor] if the log can't continue from p without a gap.
func (l *eventLog) gapAfter(p position) error {
	switch {
	case l.has(p):
		return nil
	case p.count < l.dropped.count:
		return fmt.Errorf("%w: the %d events after it were dropped; read the state again, and follow "+
			"from there", ErrCursor, l.dropped.count-p.count)
	}
	return fmt.Errorf("%w: it is from before the group was restored, or from another feed or group; "+
		"read the state again, and follow from there", ErrCursor)
}

// viewFor is like [actor.view], but fails if the member has stopped or ctx has ended.
func (a *actor) viewFor(ctx context.Context, f func(state any)) error {
	_, err := node.Query(ctx, a.member.Node(), func() (struct{}, error) {
		return struct{}{}, a.view(f)
	}, node.Mode(node.Stale))
	return err
}

// await blocks until an event may match a reader's prefix, or for a limited time. It returns the position up to which
// no event matches, and whether the reader was woken.
func (a *actor) await(ctx context.Context, r *readers, w *waiting) (position, bool) {
	select {
	case <-w.woken:
	case <-time.After(a.quiet()):
	case <-a.member.Life().Done():
	case <-ctx.Done():
	}
	return r.remove(w)
}

// readers tracks the long polls that wait for a feed's events on this member. They are indexed by the key prefix that
// they wait for, so a new event costs nothing for readers of other keys.
type readers struct {
	mu       sync.Mutex
	byPrefix map[string]*waiting
	// lengths maps a length to the number of prefixes in byPrefix that are that long. It speeds up finding the readers
	// of an event, because only prefixes of these lengths need to be looked up.
	lengths map[int]int
	// at is the position up to which the event log has been scanned without finding an event for a waiting reader.
	at position
}

// waiting is shared by all feed readers that wait for events with the same key prefix.
type waiting struct {
	prefix string
	count  int
	woken  chan struct{}
	// at is the position in the event log from which the woken readers continue. No new event before it matches their
	// key prefix. It is valid once the woken channel is closed.
	at position
}

// add registers a feed reader that has read all events, and now waits for an event whose key starts with prefix. The
// caller holds the machine's lock.
func (r *readers) add(prefix string, end position) *waiting {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPrefix == nil {
		r.byPrefix, r.lengths = map[string]*waiting{}, map[int]int{}
	}
	w := r.byPrefix[prefix]
	if w == nil {
		w = &waiting{prefix: prefix, woken: make(chan struct{})}
		r.byPrefix[prefix] = w
		r.lengths[len(prefix)]++
	}
	w.count++
	r.at = end
	return w
}

// remove unregisters a waiting reader. It returns the log position up to which no event has matched the reader's
// prefix, and whether the reader had been woken.
func (r *readers) remove(w *waiting) (position, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPrefix[w.prefix] != w {
		return w.at, true
	}
	w.count--
	if w.count == 0 {
		r.wake(w)
	}
	return r.at, false
}

func (r *readers) wake(w *waiting) {
	delete(r.byPrefix, w.prefix)
	r.lengths[len(w.prefix)]--
	if r.lengths[len(w.prefix)] == 0 {
		delete(r.lengths, len(w.prefix))
	}
	w.at = r.at
	close(w.woken)
}

// notify wakes the readers whose prefix matches a new event. The caller holds the machine's write lock.
func (r *readers) notify(l *eventLog) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.byPrefix) == 0 {
		return
	}
	// If events were dropped or replaced since the last call, wake all readers, so that they check whether their
	// cursors are still valid.
	if !l.has(r.at) {
		for _, w := range r.byPrefix {
			r.wake(w)
		}
		return
	}
	events := l.after(r.at.count)
	for i := range events {
		key := events[i].key
		for n := range r.lengths {
			if n > len(key) {
				continue
			}
			if w := r.byPrefix[key[:n]]; w != nil {
				r.wake(w)
			}
		}
		r.at = position{r.at.count + 1, events[i].stamp()}
	}
}
