package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/jraft-go/jraft/typed"
)

// client calls one process, and goes on to the next when that fails.
type client struct {
	t    *testing.T
	urls []string
	at   int
}

func (c *client) send(
	ctx context.Context, method, path, body string, h http.Header,
) *http.Response {
	request, err := http.NewRequestWithContext(ctx, method, c.urls[c.at%len(c.urls)]+path,
		strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	request.Header = h
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return &http.Response{StatusCode: http.StatusBadGateway, Body: http.NoBody}
	}
	return response
}

func (c *client) moveOn() {
	c.at++
	time.Sleep(20 * time.Millisecond)
}

// call repeats a request with one key until it has an answer, so no outcome is unknown. It reports
// whether the request has succeeded.
func (c *client) call(method, path, body string, result any) bool {
	header := http.Header{"Idempotency-Key": {rand.Text()}}
	for ctx := c.t.Context(); ctx.Err() == nil; c.moveOn() {
		response := c.send(ctx, method, path, body, header)
		text, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		switch status := response.StatusCode; {
		case err != nil || status >= 502 && status <= 504:
		case status == http.StatusOK:
			return assert.NoError(c.t, json.Unmarshal(text, result))
		default:
			assert.Contains(c.t, []int{404, 412}, status, "%s %s: %s", method, path, text)
			return false
		}
	}
	return false
}

// watch reads the stream as a browser does, until the test ends.
func (c *client) watch(prefix string, after typed.Cursor, into *record) {
	for ctx := c.t.Context(); ctx.Err() == nil; c.moveOn() {
		response := c.send(ctx, "GET", "/watch?prefix="+prefix, "",
			http.Header{"Last-Event-Id": {string(after)}})
		assert.NotEqual(c.t, http.StatusGone, response.StatusCode)
		fields := map[string]string{}
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if name, value, _ := strings.Cut(lines.Text(), ": "); name != "" {
				fields[name] = value
				continue
			}
			if fields["id"] != "" {
				after = typed.Cursor(fields["id"])
			}
			if fields["data"] != "" && fields["event"] == "" {
				var event typed.Event[Item]
				assert.NoError(c.t, json.Unmarshal([]byte(fields["data"]), &event))
				into.add(event)
			}
			clear(fields)
		}
		_ = response.Body.Close()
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
	if h.calls++; err != nil || h.calls%7 == 0 {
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
