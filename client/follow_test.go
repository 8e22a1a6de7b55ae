package client_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

// feedText returns the stream of the events 1 to 5 after the request's cursor. Only the odd ones have its prefix.
func feedText(r *http.Request) (text string) {
	after, _ := strconv.Atoi(r.Header.Get("Last-Event-ID"))
	for i := after + 1; i <= 5; i++ {
		text += fmt.Sprintf("id: %d\n", i)
		if i%2 == 1 {
			text += fmt.Sprintf(`data: {"cursor":"%d","key":"k","value":%[1]d0}`+"\n", i)
		}
		text += "\n"
	}
	return text
}

// stream sends at most so many bytes of the feed, and then goes on with another handler.
func stream(bytes int, then http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		text := feedText(r)
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, text[:min(bytes, len(text))])
		w.(http.Flusher).Flush()
		then(w, r)
	}
}

func send(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}

// firstEventBytes is enough for the first event and the cursor after it.
const firstEventBytes = 62

// follow returns the values up to the feed's last one, or else the error and the cursor beside it.
func (n *network) follow(ctx context.Context, each func()) (values []int, cursor string, err error) {
	for e, err := range client.Follow[int](ctx, n.client, "/watch", "") {
		if err != nil {
			return values, e.Cursor, err
		}
		values = append(values, e.Value)
		if e.Cursor == "5" {
			break
		}
		each()
	}
	return values, "", nil
}

func TestAStreamMayBreakAtAnyByte(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for bytes := range len(feedText(&http.Request{})) {
			n.play(stream(bytes, []http.HandlerFunc{die, send("")}[bytes%2]), stream(1000, hang))
			values, _, err := n.follow(t.Context(), func() {})
			require.NoError(t, err)
			require.Equal(t, []int{10, 30, 50}, values, bytes)
		}
	})
}

func TestFollowLeavesAMemberThatFailsOrFallsSilent(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, then := range []http.HandlerFunc{hang, send("event: error\ndata: {\"error\":\"cut off\"}\n\n")} {
			n.play(stream(firstEventBytes, then), answer(200, ""), answer(200, ""), stream(1000, hang))
			others := 2
			values, _, err := n.follow(t.Context(), func() {
				for ; others > 0; others-- { // so that it is that member's turn again
					n.succeed("GET", "/")
				}
			})
			require.NoError(t, err)
			require.Equal(t, []int{10, 30, 50}, values)
			seen := n.take()
			require.NotEqual(t, seen[0].host, seen[3].host)
			require.Equal(t, "2", seen[3].header.Get("Last-Event-ID"), "a bare id is a cursor, too")
		}
	})
}

func TestFollowOutlastsAnOutageAndASlowLoop(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.transport.RetryFor = time.Second
		n.refuse(100)
		time.AfterFunc(time.Minute, func() { n.set(stream(1000, hang), "n1", "n2", "n3") })
		n.set(answer(502, ""), "n1", "n2", "n3")
		values, _, err := n.follow(t.Context(), func() {
			n.take()
			time.Sleep(time.Hour)
		})
		require.NoError(t, err)
		require.Equal(t, []int{10, 30, 50}, values)
		require.Empty(t, n.take(), "the time in the loop is no silence of the member")
	})
}

func TestFollowWithAnOrdinaryClientOutlastsPassingFailures(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		ordinary := &http.Client{Transport: n.transport.Base}
		n.play(die, die, answer(502, `{"error":"Bad Gateway"}`), hang, stream(1000, hang))
		for e, err := range client.Follow[int](t.Context(), ordinary, "http://n1/watch", "") {
			require.NoError(t, err)
			require.Equal(t, 10, e.Value)
			break
		}

		for want, location := range map[string]string{"10 redirects": "/watch", "unsupported protocol": "ftp://n1/"} {
			n.set(answer(302, "", "Location", location), "n1")
			for _, err := range client.Follow[int](t.Context(), ordinary, "http://n1/watch", "") {
				require.ErrorContains(t, err, want)
			}
		}
	})
}

func TestFollowEndsWithAnErrorAndItsCursor(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for want, second := range map[string]http.HandlerFunc{
			client.ErrCursor.Error():    answer(410, `{"error":"dropped","changed":"no"}`),
			"404":                       answer(404, ""),
			"no stream of events":       answer(200, "<html>"),
			`"3" can't be decoded`:      stream(0, send("id: 3\ndata: {\"value\":\"text\"}\n\n")),
			`the cursor "3": it is NaN`: stream(0, send("id: 3\ndata: {\"error\":\"it is NaN\"}\n\n")),
			"deadline exceeded":         stream(0, hang),
		} {
			n.play(stream(firstEventBytes, die), second)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			values, cursor, err := n.follow(ctx, func() {})
			require.ErrorContains(t, err, want)
			require.Equal(t, []int{10}, values)
			require.Equal(t, "2", cursor)
		}
		for _, c := range []*http.Client{{}, {Transport: client.New()}} {
			n.client = c
			_, _, err := n.follow(t.Context(), func() {})
			require.Error(t, err, "the URL leads nowhere")
		}
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// FuzzResponse: whatever a member answers, Follow ends with exactly one error.
func FuzzResponse(f *testing.F) {
	f.Add(200, "", feedText(&http.Request{})+": comment\r\nevent: error\r\ndata\r\n\r\n")
	f.Add(503, "99999999999999999999", `{"error":"busy","changed":"no"}`)
	f.Add(429, "Mon, 02 Jan 2006 15:04:05 GMT", `{"error":1}`)
	f.Fuzz(func(t *testing.T, status int, retryAfter, body string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		transport := client.New("http://n1")
		transport.RetryFor = -1
		transport.Base = roundTripper(func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: status, ContentLength: -1, Body: endingBody{strings.NewReader(body), cancel},
				Header: http.Header{"Content-Type": {"text/event-stream"}, "Retry-After": {retryAfter}}}, nil
		})
		failures := 0
		for _, err := range client.Follow[int](ctx, &http.Client{Transport: transport}, "/", "") {
			require.Zero(t, failures)
			if err != nil {
				failures++
			}
		}
		require.Equal(t, 1, failures)
	})
}

// endingBody ends the test's context when it is closed.
type endingBody struct {
	io.Reader
	end func()
}

func (b endingBody) Close() error { b.end(); return nil }
