package typed_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Leases is a state that acts: its keys expire, and it has a feed of what has happened to them.
type Leases struct {
	Until   map[string]time.Time `codec:",small"`
	Serial  int                  // of the last change
	Changes typed.Log[Change]
}

type Change struct {
	Serial  int
	Expired bool
	Until   time.Time
}

type Grant struct {
	Key string
	For time.Duration
}

func (l *Leases) Grant(e raft.Entry, g Grant) (int, error) {
	l.Until[g.Key] = e.Time.Add(g.For)
	l.note(e, g.Key, false)
	return l.Serial, nil
}

func (l *Leases) note(e raft.Entry, key string, expired bool) {
	l.Serial++
	l.Changes.Append(e, key, Change{l.Serial, expired, l.Until[key]})
}

func (l *Leases) NextExpiry() (next time.Time) {
	for _, until := range l.Until {
		if next.IsZero() || until.Before(next) {
			next = until
		}
	}
	return next
}

// Expire removes the earliest key, and relies on the alarm not to be early.
func (l *Leases) Expire(e raft.Entry) {
	key := slices.MinFunc(slices.Sorted(maps.Keys(l.Until)), func(a, b string) int {
		return l.Until[a].Compare(l.Until[b])
	})
	l.note(e, key, true)
	delete(l.Until, key)
}

type leasesApp struct {
	*typed.App[Leases]
	grant   *typed.CommandOf[Grant, int]
	limit   *typed.CommandOf[int, none]
	expire  *typed.CommandOf[none, none]
	keys    *typed.QueryOf[none, []string]
	left    *typed.QueryOf[string, time.Duration]
	end     *typed.QueryOf[none, typed.Cursor]
	changes *typed.FeedOf[Change]
}

func newLeases() *leasesApp {
	a := &leasesApp{App: typed.New[Leases]()}
	a.grant = typed.Command(a.App, "grant", (*Leases).Grant)
	a.limit = typed.Command(a.App, "limit", func(l *Leases, _ raft.Entry, bytes int) (none, error) {
		l.Changes.SetLimit(bytes)
		return none{}, nil
	})
	a.expire = typed.Alarm(a.App, "expire", (*Leases).NextExpiry, (*Leases).Expire)
	a.keys = typed.Query(a.App, "keys", func(l *Leases, _ none) ([]string, error) {
		return slices.Sorted(maps.Keys(l.Until)), nil
	})
	a.left = typed.TimedQuery(a.App, "left",
		func(l *Leases, now time.Time, key string) (time.Duration, error) {
			return l.Until[key].Sub(now), nil
		})
	a.end = typed.Query(a.App, "end", func(l *Leases, _ none) (typed.Cursor, error) {
		return l.Changes.End(), nil
	})
	a.changes = typed.Feed(a.App, "changes", func(l *Leases) *typed.Log[Change] { return &l.Changes })
	return a
}

// follower reads a feed in the background.
type follower struct {
	mu     sync.Mutex
	events []typed.Event[Change]
	cursor typed.Cursor
	err    error
	done   chan struct{}
}

func (a *leasesApp) follow(
	ctx context.Context, to typed.Target, prefix string, after typed.Cursor,
) *follower {
	f := &follower{done: make(chan struct{}), cursor: after}
	go func() {
		defer close(f.done)
		for batch, err := range a.changes.Follow(ctx, to, prefix, after) {
			f.mu.Lock()
			f.err = err
			if err == nil {
				f.events, f.cursor = append(f.events, batch.Events...), batch.Cursor
			}
			f.mu.Unlock()
		}
	}()
	return f
}

func (f *follower) seen() ([]string, typed.Cursor, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return describe(f.events), f.cursor, f.err
}

// describe returns "a" for the grant of a key, and "-a" for its expiry.
func describe(events []typed.Event[Change]) (all []string) {
	for _, e := range events {
		if e.Value.Expired {
			e.Key = "-" + e.Key
		}
		all = append(all, e.Key)
	}
	return all
}

// receiver takes deliveries, one event at a time.
type receiver struct {
	mu     sync.Mutex
	refuse func(call int) bool
	calls  int
	events []typed.Event[Change] // without repeats
	gap    error
}

var errDown = errors.New("the receiver is down")

func (r *receiver) send(_ context.Context, _ string, events []typed.Event[Change]) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range events {
		r.calls++
		if r.refuse != nil && r.refuse(r.calls) {
			return errDown
		}
		switch next := len(r.events) + 1; {
		case e.Value.Serial == next:
			r.events = append(r.events, e)
		case e.Value.Serial > next:
			r.gap = fmt.Errorf("got change %d before %d", e.Value.Serial, next)
		case r.events[e.Value.Serial-1].Cursor != e.Cursor:
			r.gap = fmt.Errorf("change %d has two cursors", e.Value.Serial)
		}
	}
	return nil
}

func (r *receiver) setRefusal(f func(call int) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refuse = f
}

func (r *receiver) got() ([]typed.Event[Change], error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events), r.gap
}
