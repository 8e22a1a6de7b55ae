package service_test

import (
	"context"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

func TestEvents(t *testing.T) {
	type Chat struct{ Lines typed.Log[string] }
	app := typed.New[Chat]()
	say := typed.Command(app, "say", func(c *Chat, e raft.Entry, m [2]string) (struct{}, error) {
		c.Lines.Append(e, m[0], m[1])
		return struct{}{}, nil
	})
	lines := typed.Feed(app, "lines", func(c *Chat) *typed.Log[string] { return &c.Lines })

	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine)
		// get streams the room "a" for twenty seconds, or until there is an error.
		get := func(id raft.PeerID, target, lastID string, meanwhile func()) *httptest.ResponseRecorder {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", target, nil)
			r.Header.Set("Last-Event-ID", lastID)
			n, done := g.Node(id), make(chan struct{})
			go func() {
				defer close(done)
				service.Events(w, r, lines, n, "a")
			}()
			time.Sleep(3 * time.Second)
			meanwhile()
			<-done
			return w
		}
		values := func(w *httptest.ResponseRecorder) (all []string) {
			event := regexp.MustCompile(`(?m)^id: \S+\ndata: {"cursor".*"key":"a","value":(.*),"history":"\w+"}\n\n`)
			for _, m := range event.FindAllStringSubmatch(w.Body.String(), -1) {
				all = append(all, m[1])
			}
			return all
		}
		g.Apply(say.Encode([2]string{"a", "before"}))
		first := get("n2", "/", "", func() {
			g.Apply(say.Encode([2]string{"a", "two\n\nid: lines"}))
			g.Apply(say.Encode([2]string{"b", "elsewhere"}))
			time.Sleep(time.Second)
			g.Partition([]raft.PeerID{"n2"})
		})
		require.Equal(t, "text/event-stream", first.Header().Get("Content-Type"))
		require.Equal(t, []string{`"two\n\nid: lines"`}, values(first))
		require.Regexp(t, `\nevent: error\ndata: {"error":".*continue on another member.*\n\n$`,
			first.Body.String())

		ids := regexp.MustCompile(`(?m)^id: (.*)$`).FindAllStringSubmatch(first.Body.String(), -1)
		g.Apply(say.Encode([2]string{"a", "missed"}))
		second := get("n3", "/?after=0-0", ids[len(ids)-1][1], func() {})
		require.Equal(t, []string{`"missed"`}, values(second), "the header is newer than the URL")
		require.NotContains(t, second.Body.String(), "error")
		require.Len(t, values(get("n3", "/?after=0-0", "", func() {})), 3)
		require.Equal(t, http.StatusGone, get("n3", "/", "9-9", func() {}).Code)
	})
}

func TestUnencodableEventDoesNotBlockLaterEvents(t *testing.T) {
	type Sensor struct{ Readings typed.Log[float64] }
	app := typed.New[Sensor]()
	read := typed.Command(app, "read", func(s *Sensor, e raft.Entry, f float64) (struct{}, error) {
		s.Readings.Append(e, "k", f)
		return struct{}{}, nil
	})
	feed := typed.Feed(app, "readings", func(s *Sensor) *typed.Log[float64] { return &s.Readings })

	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine)
		for _, f := range []float64{1, math.NaN(), 3} {
			g.Apply(read.Encode(f))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/?after=0-0", nil)
		service.Events(w, r, feed, g.Node("n1"), "")
		require.Regexp(t, `"value":1,"history":"\w+"}\n\nid: 2-.*\ndata: {"cursor":"2-.*"key":"k","error":".*NaN"}\n\n`+
			`id: 3-.*\n.*"value":3,"history":"\w+"}`, w.Body.String())
	})
}
