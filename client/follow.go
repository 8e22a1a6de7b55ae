package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/net/retries"
)

// ErrCursor means that [Follow] can't continue from its cursor without a gap. Read the state again, and follow from the
// cursor that comes with it.
var ErrCursor = errors.New("the feed can't continue from this cursor")

// Event is an event of a feed. Its fields are those that typed.Event has for readers.
type Event[T any] struct {
	// Cursor is the position in the feed just after this event. Pass it to [Follow] to resume from there.
	Cursor string    `json:"cursor"`
	Time   time.Time `json:"time"`
	Key    string    `json:"key"`
	Value  T         `json:"value"`
	// History is an ID that changes whenever the group is restored from a backup or created again.
	History string `json:"history,omitempty"`
}

const (
	// streamSilence is how long the client waits for data on an event stream before it reconnects. A healthy member
	// sends a keep-alive every three election timeouts.
	streamSilence = 30 * time.Second
	// maxEventBytes limits the memory used to read one event. It is far larger than any event that a command can
	// produce.
	maxEventBytes = 256 << 20
)

// Follow yields the events of a route that calls service.Events, in order and each once. It begins after a cursor, or at
// the end of the feed if the cursor is empty. T is the type of the events' values.
//
//	for event, err := range client.Follow[Change](ctx, c, "/watch?prefix=users/", cursor) {
//		if err != nil {
//			return err
//		}
//		...
//	}
//
// If a stream fails or stops sending, Follow reconnects and resumes at the same position, on another member if c has a
// [Transport]. It keeps retrying however long an outage lasts.
//
// The service may add fields to its values, or omit fields. But if one JSON object, at any depth, has both an unknown
// field and a missing field, Follow assumes that a field was renamed, and fails. Fields that T tags with omitempty or
// omitzero, or embeds through a pointer, never count as missing, so their renaming goes unnoticed. Types with an
// UnmarshalJSON method are not checked.
//
// An error ends the iteration. It is [ErrCursor], the cancellation of ctx, or a permanent failure, such as a 404 or a
// value that does not fit T. The event yielded with the error contains only the Cursor from which to resume.
func Follow[T any](ctx context.Context, c *http.Client, url, cursor string) iter.Seq2[Event[T], error] {
	return func(yield func(Event[T], error) bool) {
		f := &follower{client: c, url: url, cursor: cursor}
		renames := renameChecker{}
		err := f.run(ctx, func(id string, data []byte) error {
			var e struct {
				Event[T]
				Error string `json:"error"`
			}
			err := json.Unmarshal(data, &e)
			if err == nil {
				err = renames.checkEvent(reflect.TypeFor[T](), data)
			}
			if err != nil {
				return fmt.Errorf("the event with the cursor %q can't be decoded: %w", id, err)
			}
			if e.Error != "" {
				return fmt.Errorf("the service can't send the event with the cursor %q: %s", id, e.Error)
			}
			if !yield(e.Event, nil) {
				return errLoopEnded
			}
			return nil
		})
		if err != errLoopEnded {
			yield(Event[T]{Cursor: f.cursor}, fmt.Errorf("client: following a feed: %w", err))
		}
	}
}

var errLoopEnded = errors.New("the caller has left its loop")

// follower is the part of [Follow] that does not depend on the type of the events.
type follower struct {
	client *http.Client
	url    string
	// cursor is the position in the feed at which to resume. The caller has received all events before it.
	cursor string
	// member is where the last stream came from, or nil.
	member *url.URL
	// silent is true if the last stream has ended because nothing arrived on it.
	silent bool
}

// handler is called with the id and the data of each event. If it returns an error, [Follow] ends.
type handler func(id string, data []byte) error

// interruption is a temporary failure of an event stream, after which the client reconnects.
type interruption struct {
	error
	retryAfter time.Duration
}

// run reads one stream after the other, and returns why it has stopped.
func (f *follower) run(ctx context.Context, handle handler) error {
	for failures := 0; ; failures++ {
		begun := time.Now()
		err := f.readStream(ctx, handle)
		interrupted, ok := err.(interruption)
		if !ok {
			return err
		}
		if time.Since(begun) > retries.LongestBackoff {
			failures = 0
		}
		if !retries.Sleep(ctx, max(retries.Backoff(failures), interrupted.retryAfter)) {
			if errors.Is(interrupted.error, context.Cause(ctx)) {
				return interrupted.error
			}
			return fmt.Errorf("%w; the last stream: %v", context.Cause(ctx), err)
		}
	}
}

// readStream opens a stream, and reads it to its end. It never returns nil.
func (f *follower) readStream(ctx context.Context, handle handler) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	errSilent := silence(streamSilence)
	defer func() { f.silent = context.Cause(ctx) == errSilent }()
	timer := time.AfterFunc(streamSilence, func() { cancel(errSilent) })
	timer.Stop()
	defer timer.Stop()
	response, err := f.open(ctx, timer)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := &timedReader{response.Body, timer}

	if response.StatusCode != http.StatusOK {
		head, _ := io.ReadAll(io.LimitReader(body, smallBody)) // ignore a read error: the status is enough to judge the response
		switch o := judge(response, head); {
		case o.retryable:
			return interruption{errors.New(o.describe()), o.retryAfter}
		case response.StatusCode == http.StatusGone:
			return fmt.Errorf("%w: %s", ErrCursor, o.describe())
		default:
			return errors.New(o.describe())
		}
	}
	if kind, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type")); kind != "text/event-stream" {
		return fmt.Errorf("the response is of the type %q, and no stream of events", kind)
	}
	return f.readEvents(body, handle)
}

// open requests a stream. The timer runs whenever the request is waiting for a member.
func (f *follower) open(ctx context.Context, timer *time.Timer) (*http.Response, error) {
	var waiting atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) {
			waiting.Store(true)
			timer.Reset(streamSilence)
		},
		GotFirstResponseByte: func() {
			waiting.Store(false)
			timer.Stop()
		},
	})
	// Prefer a different member when reconnecting. The previous one may be cut off from its group, and would then send
	// no events.
	if f.member != nil {
		ctx = context.WithValue(ctx, followsKey{}, f.member)
	}
	r, err := http.NewRequestWithContext(context.WithValue(ctx, feedKey{}, true), http.MethodGet, f.url, nil)
	if err != nil {
		return nil, err
	}
	// An ordinary client may put this request on the same dead HTTP/2 connection. Don't let it do so a third time.
	r.Close = f.silent
	r.Header.Set("Accept", "text/event-stream")
	if f.cursor != "" {
		r.Header.Set("Last-Event-ID", f.cursor)
	}
	response, err := f.client.Do(r)
	if err == nil {
		// A custom RoundTripper may not set response.Request.
		if response.Request == nil {
			response.Request = r
		}
		f.member = response.Request.URL
		return response, nil
	}
	// Whatever fails on the way to a member may pass, such as a reset stream or a proxy's refusal. Unwrap the error,
	// because http.Client.Do wraps every error in a *url.Error, which would always look like a network error.
	permanent := isTLSMistake(err) || (!waiting.Load() && !isTransient(errors.Unwrap(err)))
	if failed, ok := errors.AsType[*failure](err); ok {
		permanent = failed.permanent
	}
	if permanent {
		return nil, err
	}
	return nil, interruption{error: err}
}

// readEvents parses server-sent events. If the stream breaks in the middle of an event, the partial event is dropped.
func (f *follower) readEvents(stream io.Reader, handle handler) error {
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxEventBytes)
	var id, kind string
	var data []byte
	for len(data) <= maxEventBytes && lines.Scan() {
		name, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "id":
			id = string(value)
		case "event":
			kind = string(value)
		case "data":
			data = append(append(data, value...), '\n')
		}
		if len(lines.Bytes()) > 0 {
			continue
		}
		switch {
		// Reconnect after an error event. If the error is permanent, the next request fails with an HTTP status that
		// shows it.
		case kind == "error":
			return interruption{error: fmt.Errorf("the member has ended the stream: %.1000s", bytes.TrimSpace(data))}
		case kind == "expired":
			return ErrCursor
		case len(data) > 0 && (kind == "" || kind == "message"):
			if err := handle(id, data); err != nil {
				return err
			}
		}
		if id != "" {
			f.cursor = id
		}
		id, kind, data = "", "", data[:0]
	}
	switch err := lines.Err(); {
	case len(data) > maxEventBytes || errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("an event is longer than %d bytes", maxEventBytes)
	case err != nil:
		return interruption{error: err}
	}
	return interruption{error: errors.New("the member has closed the stream")}
}

// timedReader runs the stream's idle timer only while a Read is in progress, so that the time the caller spends
// handling events can't cause a timeout.
type timedReader struct {
	io.Reader
	timer *time.Timer
}

// Read implements io.Reader.
func (r *timedReader) Read(p []byte) (int, error) {
	r.timer.Reset(streamSilence)
	defer r.timer.Stop()
	return r.Reader.Read(p)
}
