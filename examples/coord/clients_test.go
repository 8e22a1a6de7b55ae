package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/typed"
)

// user is a client of one tenant, or of the only group.
type user struct {
	t      *testing.T
	client *http.Client
	base   string
}

// succeeds reports whether a request has succeeded. Only the store may refuse it, so no outcome is unknown.
func succeeds[T any](u *user, method, path, body string, result *T) bool {
	err := call(u.t.Context(), u.client, method, u.base+path, body, result)
	if u.t.Context().Err() == nil && !errors.Is(err, errRevision) && !errors.Is(err, errNoKey) && !errors.Is(err, errNoLease) {
		assert.NoError(u.t, err)
	}
	return err == nil
}

// watch follows the feed until the test ends.
func (u *user) watch(prefix string, after typed.Cursor, into *record) {
	ctx := u.t.Context()
	for e, err := range client.Follow[Item](ctx, u.client, u.base+"/watch?prefix="+prefix, string(after)) {
		if ctx.Err() == nil && assert.NoError(u.t, err) {
			into.add(typed.Event[Item]{Cursor: typed.Cursor(e.Cursor), Time: e.Time, Key: e.Key, Value: e.Value, History: e.History})
		}
	}
}

// record is the events that somebody has got.
type record struct {
	mu     sync.Mutex
	events []typed.Event[Item]
}

func (r *record) add(e typed.Event[Item]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, e)
}

func (r *record) all() []typed.Event[Item] {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

// reached returns an error unless the last event has a revision.
func (r *record) reached(rev uint64) error {
	if all := r.all(); len(all) == 0 || all[len(all)-1].Value.Rev < rev {
		return fmt.Errorf("there are %d events, and none has revision %d", len(all), rev)
	}
	return nil
}

// hook is the receiver of the webhook. It refuses every seventh call, and skips what it has seen.
type hook struct {
	record
	serving sync.Mutex
	calls   int
	caller  string // the last one
	seen    map[typed.Cursor]time.Time
}

func (h *hook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct{ Events []typed.Event[Item] }
	err := json.NewDecoder(r.Body).Decode(&body)
	h.serving.Lock()
	defer h.serving.Unlock()
	h.calls++
	if err != nil || h.calls%7 == 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	for _, e := range body.Events {
		if h.seen[e.Cursor].IsZero() {
			h.seen[e.Cursor], h.caller = time.Now(), r.URL.Path[1:]
			h.add(e)
		}
	}
}

// leader returns who has last delivered something new.
func (h *hook) leader() string {
	h.serving.Lock()
	defer h.serving.Unlock()
	return h.caller
}

func (h *hook) arrival(c typed.Cursor) time.Time {
	h.serving.Lock()
	defer h.serving.Unlock()
	return h.seen[c]
}
