package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

const (
	// readersMissNothing names the check that a reader of an event feed gets each event once and in order, even if it
	// switches machines. Events of acknowledged writes must arrive promptly. The reader may get [typed.ErrCursor] only
	// if the feed has dropped old events, or the group's state was replaced.
	readersMissNothing = "readers miss nothing"
	// allIsDelivered names the check that a group delivers each event to the external receiver at least once, and only
	// after the receiver has accepted the previous event.
	allIsDelivered = "all is delivered"
)

// readers is the number of concurrent feed readers.
const readers = 2

// readerTimeout is how long a feed reader may wait for a batch or an error. It is a few times the limit in
// docs/service/TIMERS_AND_FEEDS.md, because a call may first have to look up the group.
const readerTimeout = 3 * verdictDelay

// reader is a test client that follows the event feed of one named group.
type reader struct {
	name   raft.GroupID
	prefix string
	// since is when the reader requested its starting position in the feed.
	since time.Duration
	// Tail is the position in the feed up to which the reader has read.
	Tail
}

func (f *reader) String() string {
	return fmt.Sprintf("the reader of %q in %s since %.3f, at %s", f.prefix, f.name, f.since.Seconds(),
		f.Cursor)
}

func (r *run) tail(name raft.GroupID, m *machine) (t Tail, err error) {
	if m == nil {
		return t, errors.New("no machine runs")
	}
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	r.unlocked(func() { t, err = r.directed.Tail(ctx, m.ID, name) })
	return t, err
}

// keepReading runs a client that reads an event feed, and keeps switching machines. Quick switches test replicas that
// lag behind the client. Long pauses test a client that falls behind the feed.
func (r *run) keepReading(ctx context.Context, d dice) {
	var f *reader
	breaks := []time.Duration{time.Millisecond, time.Millisecond, time.Second, verdictDelay}
	for ; ctx.Err() == nil; r.pause(d.upTo(pick(d, breaks))) {
		m := r.anywhere(d)
		if f == nil {
			f = &reader{name: pick(d, names), prefix: pick(d, []string{"", "", "a", "r"}), since: r.now()}
			if r.target != nil && !d.oneIn(3) {
				f.name = r.target.alias
			}
			if r.Excuse(checkers.OldMajority, len(r.strandedGroups(f.name)) > 0) {
				// The reader may reach a deleted group of the same name that still runs. Treat the reader as if it had
				// started before the deletion.
				f.since = 0
			}
			var err error
			if f.Tail, err = r.tail(f.name, m); err != nil {
				f = nil
			}
		} else if m != nil && !r.follow(ctx, f, m, d.upTo(2*verdictDelay)) {
			f = nil
		}
	}
}

// follow reads the event feed through machine m for about the given duration. It reports whether the reader's cursor is
// still usable afterwards.
func (r *run) follow(ctx context.Context, f *reader, m *machine, stay time.Duration) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	left, neglect := time.Now().Add(stay), errors.New("neither news nor an error")
	timer := time.AfterFunc(readerTimeout, func() { cancel(neglect) })
	defer timer.Stop()
	var end error
	r.unlocked(func() {
		waited := false
		for batch, err := range r.directed.Follow(ctx, m.ID, f.name, f.prefix, f.Cursor) {
			end = err
			if err != nil {
				return
			}
			timer.Reset(readerTimeout)
			r.mu.Lock()
			r.checkBatch(f, batch, waited)
			r.mu.Unlock()
			waited = true
			if time.Now().After(left) {
				return
			}
		}
	})
	switch {
	case errors.Is(context.Cause(ctx), neglect):
		r.failf(readersMissNothing, "%v has had %v from %s for %v", f, neglect, m.ID, readerTimeout)
	case errors.Is(end, typed.ErrCursor):
		r.checkCursorIsLost(f, m, end)
		return false
	}
	return !errors.Is(end, ErrNoGroup)
}

// checkBatch checks a batch of events, and advances the reader's cursor. An empty batch must mean that the reader has
// caught up. A replica's first batch (waited=false) is exempt, because the replica may lag.
func (r *run) checkBatch(f *reader, batch typed.Batch[Event], waited bool) {
	for _, e := range batch.Events {
		r.Counts["events read"]++
		r.checkEvent(readersMissNothing, e)
		key := slices.Index(keys[:], e.Key)
		if !strings.HasPrefix(e.Key, f.prefix) || e.Value.Prev[key] != f.Last[key].ID ||
			(f.prefix == "" && e.Value.After != latest(f.Last).ID) {
			r.failf(readersMissNothing, "%v gets %+v after %+v", f, e, f.Last)
		}
		f.Last[key] = e.Value
	}
	f.Cursor = batch.Cursor
	record, now := r.judge.records[f.name], r.now()
	if !waited || len(batch.Events) > 0 || !strings.HasPrefix(keys[added], f.prefix) ||
		len(record.resets(f.since, now)) > 0 {
		return
	}
	if items := record.acknowledged(&call{began: now - verdictDelay, ended: now}); len(items) >
		f.Last[added].Items {
		r.failf(readersMissNothing, "%v is told that there is no news, %v after %v was acknowledged", f,
			verdictDelay, items)
	}
}

func (r *run) checkCursorIsLost(f *reader, m *machine, err error) {
	r.Counts["cursors lost"]++
	// The cursor begins with the reader's position in the unfiltered feed.
	var read int
	_, _ = fmt.Sscanf(string(f.Cursor), "%d-", &read)
	t, failed := r.tail(f.name, m)
	if failed == nil && latest(t.Last).Number-read <= keptEvents &&
		len(r.judge.records[f.name].resets(f.since, r.now())) == 0 {
		r.failf(readersMissNothing, "%v is refused although the feed ends at %s: %v", f, t.Cursor, err)
	}
}

// checkEvent checks that an event agrees with the result of the write that produced it. For example, a rejected write
// must not produce an event.
func (r *run) checkEvent(checker string, e typed.Event[Event]) {
	r.checkAlarm(e)
	if e.Key != keys[added] {
		return
	}
	w := r.judge.writes[e.Value.Item]
	if w.refused() || (w.succeeded() && len(w.items) != e.Value.Items &&
		len(r.judge.records[w.name].resets(w.began, w.ended)) == 0) {
		r.failf(checker, "%+v is not the event of %v", e, w)
	}
}

// Receive implements [Program]. It acts as the external receiver of a group's events, and checks their order. It
// randomly fails or stalls.
func (r *run) Receive(ctx context.Context, name raft.GroupID, events []typed.Event[Event]) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkSent(name, events)
	if time.Now().Before(r.effects.downUntil) {
		return errors.New("the receiver is down")
	}
	if r.receiver.oneIn(20) {
		slow := time.After(r.receiver.upTo(verdictDelay))
		r.unlocked(func() {
			select {
			case <-slow:
			case <-ctx.Done():
			}
		})
	}
	var err error
	if r.receiver.oneIn(8) {
		events, err = events[:r.receiver.IntN(len(events)+1)], errors.New("the receiver has failed")
	}
	for _, e := range events {
		r.checkEvent(allIsDelivered, e)
		if (e.Value.After != 0 && !r.delivered[e.Value.After]) || !slices.Contains(names, name) {
			r.failf(allIsDelivered, "%s delivers %+v before the event that it follows", name, e)
		}
		if !r.delivered[e.Value.ID] {
			r.Counts["events delivered"]++
		}
		r.delivered[e.Value.ID] = true
		if e.Key == keys[added] {
			r.effects.items[e.Value.Item] = true
		}
	}
	return err
}

// checkFeedEnds checks that the group delivers its last event. Call it after the test's final write to every group.
func (r *run) checkFeedEnds(name raft.GroupID) {
	var t Tail
	var err error
	if !r.await(verdictDelay, func() bool {
		t, err = r.tail(name, r.anywhere(r.choices))
		return err == nil
	}) {
		r.failf(everyMachineServes, "in the end, %s can't be read: %v", name, err)
		return
	}
	last := latest(t.Last)
	if !r.await(readerTimeout, func() bool { return r.delivered[last.ID] }) {
		r.failf(allIsDelivered, "in the end, %s has not delivered %+v", name, last)
	}
}
