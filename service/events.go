package service

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/jraft-go/jraft/typed"
)

// Events answers a request with the events of a feed whose keys begin with prefix, as server-sent
// events. It returns when the client leaves, the member is unready or shuts down, or the feed can't go on. It also returns
// when the members change, if the client is a client.Follow that learns them.
//
//	mux.HandleFunc("GET /watch", func(w http.ResponseWriter, r *http.Request) {
//		service.Events(w, r, changes, n, r.FormValue("prefix"))
//	})
//
// The data of each event is a [typed.Event] as JSON, and its id is the cursor. The stream begins after the cursor in
// the header Last-Event-ID, or else in the parameter "after", or else at the end of the feed. So a client that
// reconnects to any member misses nothing. While the feed is idle, an id without data is sent every few seconds. An
// event whose value JSON can't encode, such as NaN, has "error" instead of "value".
//
// A failure before the stream starts is reported as by [Reply]. Status 410 means that the feed can't resume from the
// cursor without skipping events. A later failure ends the stream with an event of the type "error", whose data is the
// JSON that Reply would write.
//
// A browser's EventSource exposes neither the HTTP status nor an id without data. Browsers should therefore pass the
// parameter "cursors=true". The stream then sends a "cursor" event instead of each id without data, and an "expired"
// event if it can't resume from the cursor. https://github.com/jraft-go/jraft/blob/main/docs/service/TIMERS_AND_FEEDS.md has an
// example script.
func Events[T any](
	w http.ResponseWriter, r *http.Request, feed *typed.FeedOf[T], to typed.Target, prefix string,
) {
	query := r.URL.Query()
	after := typed.Cursor(cmp.Or(r.Header.Get("Last-Event-ID"), query.Get("after")))
	// The "cursor" and "expired" events are opt-in, because a simple client might mistake them for application events.
	forScript := query.Get("cursors") == "true"
	ctx, cancel := feedContext(r)
	defer cancel()
	begun := false
	for batch, err := range feed.Follow(ctx, to, prefix, after) {
		unready := err != nil && context.Cause(ctx) == errUnready
		if unready {
			err = errUnready
		}
		switch {
		case forScript && errors.Is(err, typed.ErrCursor):
			if !begun {
				setStreamHeaders(w.Header())
			}
			writeFailureEvent(w, "expired", err)
			return
		case err != nil && !begun:
			fail(w, err)
			return
		case err != nil && ctx.Err() != nil && !unready:
			return
		case err != nil:
			writeFailureEvent(w, "error", err)
			return
		case !begun:
			begun = true
			setStreamHeaders(w.Header())
		}
		if r.Method == http.MethodHead {
			return
		}
		if _, err := w.Write(eventsText(batch, forScript)); err != nil ||
			http.NewResponseController(w).Flush() != nil {
			return // the client has gone
		}
		if hasOutdatedMemberList(r) {
			return
		}
	}
}

func setStreamHeaders(h http.Header) {
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // otherwise nginx buffers the events
}

// writeFailureEvent writes the last event of a stream.
func writeFailureEvent(w http.ResponseWriter, eventType string, err error) {
	_, changed, next := classify(err)
	data, _ := json.Marshal(Failure{err.Error(), changed, next}) // strings can always be encoded
	_, _ = fmt.Fprintf(w, "event: %s\ndata: %s\n\n", eventType, data)
}

// eventsText formats a batch as server-sent events. The JSON has no line breaks, so no value can end its event early.
func eventsText[T any](batch typed.Batch[T], forScript bool) (text []byte) {
	var last typed.Cursor
	for _, e := range batch.Events {
		data, err := json.Marshal(e)
		if err != nil { // send a placeholder: ending the stream would block all later events
			// Without the event's value, Marshal can't fail.
			data, _ = json.Marshal(unwrittenEvent{e.Cursor, e.Time, e.Key,
				"its value can't be written as JSON: " + err.Error()})
		}
		text, last = fmt.Appendf(text, "id: %s\ndata: %s\n\n", e.Cursor, data), e.Cursor
	}
	switch {
	case last == batch.Cursor:
		return text
	case forScript:
		return fmt.Appendf(text, "event: cursor\nid: %s\ndata: %[1]s\n\n", batch.Cursor)
	}
	return fmt.Appendf(text, "id: %s\n\n", batch.Cursor)
}

// unwrittenEvent stands in for a [typed.Event] whose value JSON can't encode.
type unwrittenEvent struct {
	Cursor typed.Cursor `json:"cursor"`
	Time   time.Time    `json:"time"`
	Key    string       `json:"key"`
	Error  string       `json:"error"`
}
