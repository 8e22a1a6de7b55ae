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
	// readersMissNothing requires that a reader of a feed gets each event once and in order, whichever machines it
	// reads from. The reader is not kept waiting for acknowledged events, and gets [typed.ErrCursor] only if events
	// were dropped or the state was replaced.
	readersMissNothing = "readers miss nothing"
	// allIsDelivered requires that the receiver gets each event at least once, and only after it has accepted the
	// previous event.
	allIsDelivered = "all is delivered"
)

// readers is the number of concurrent feed readers.
const readers = 2

// readerTimeout is how long a reader may go without a batch or an error. It is a few times the ten election timeouts
// that the manual names, because a call may first wait for the directory group.
const readerTimeout = 3 * verdictDelay

// reader follows the feed of one name.
type reader struct {
	name   raft.GroupID
	prefix string
	since  time.Duration // when the reader asked for its initial position
	Tail                 // the position up to which it has read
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

// keepReading runs a feed reader, mostly on the group that the faults target. It switches machines, at once or after a
// pause, so that either the next replica or the reader may be behind.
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
				f.since = 0 // the reader may meet the groups from both before and after an earlier deletion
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

// follow reads the feed through m for about the duration stay, and reports whether the reader's cursor is still
// usable.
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
			if end = err; err != nil {
				return
			}
			timer.Reset(readerTimeout)
			r.mu.Lock()
			r.checkBatch(f, batch, waited)
			r.mu.Unlock()
			if waited = true; time.Now().After(left) {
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

// checkBatch checks a batch of events, and advances the reader. The parameter waited is false for the first batch from
// a replica, which may still be behind. Later batches may be empty only if the reader has caught up.
func (r *run) checkBatch(f *reader, batch typed.Batch[Event], waited bool) {
	for _, e := range batch.Events {
		r.Counts["events read"]++
		r.checkEvent(readersMissNothing, e)
		key := slices.Index(keys[:], e.Key)
		if !strings.HasPrefix(e.Key, f.prefix) || e.Value.Prev[key] != f.Last[key].ID ||
			f.prefix == "" && e.Value.After != latest(f.Last).ID {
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
	var read int // the events up to the cursor, also those with other keys
	_, _ = fmt.Sscanf(string(f.Cursor), "%d-", &read)
	t, failed := r.tail(f.name, m)
	if failed == nil && latest(t.Last).Number-read <= keptEvents &&
		len(r.judge.records[f.name].resets(f.since, r.now())) == 0 {
		r.failf(readersMissNothing, "%v is refused although the feed ends at %s: %v", f, t.Cursor, err)
	}
}

// checkEvent compares an event with the answer that the writer of its item got.
func (r *run) checkEvent(checker string, e typed.Event[Event]) {
	if r.checkAlarm(e); e.Key != keys[added] {
		return
	}
	w := r.judge.writes[e.Value.Item]
	if w.refused() || w.succeeded() && len(w.items) != e.Value.Items &&
		len(r.judge.records[w.name].resets(w.began, w.ended)) == 0 {
		r.failf(checker, "%+v is not the event of %v", e, w)
	}
}

// Receive implements [Program]. It fails now and then, and may be slow.
func (r *run) Receive(ctx context.Context, name raft.GroupID, events []typed.Event[Event]) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checkSent(name, events); time.Now().Before(r.effects.downUntil) {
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
		if e.Value.After != 0 && !r.delivered[e.Value.After] || !slices.Contains(names, name) {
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

// checkFeedEnds checks at the end of a history that a group's last event gets delivered. Each group has just
// acknowledged a write by then.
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
