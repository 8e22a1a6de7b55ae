package service_test

import (
	"context"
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

func TestAScriptSeesEveryCursorAndOtherReadersSeeNothingNew(t *testing.T) {
	type Chat struct{ Lines typed.Log[string] }
	app := typed.New[Chat]()
	say := typed.Command(app, "say", func(c *Chat, e raft.Entry, room string) (struct{}, error) {
		c.Lines.Append(e, room, "hello")
		return struct{}{}, nil
	})
	lines := typed.Feed(app, "lines", func(c *Chat) *typed.Log[string] { return &c.Lines })

	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine)
		get := func(target string) *httptest.ResponseRecorder {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", target, nil)
			r.Header.Set("Accept", "text/event-stream")
			service.Events(w, r, lines, g.Node("n1"), "a")
			return w
		}
		g.Apply(say.Encode("b"))
		require.Regexp(t, `^(id: 1-\S+\n\n){2,}$`, get("/").Body.String())
		require.Equal(t, http.StatusGone, get("/?after=9-9").Code)

		quiet := get("/?cursors=true&after=").Body.String()
		require.Regexp(t, `^(event: cursor\nid: 1-\S+\ndata: 1-\S+\n\n){2,}$`, quiet)
		g.Apply(say.Encode("a")) // while the page is not connected
		cursor := regexp.MustCompile(`data: (.*)`).FindStringSubmatch(quiet)[1]
		require.Regexp(t, `^id: 2-\S+\ndata: {.*"key":"a".*}\n\nevent: cursor\n`, get("/?cursors=true&after="+cursor).Body.String())

		expired := get("/?cursors=true&after=9-9")
		require.Equal(t, http.StatusOK, expired.Code)
		require.Equal(t, "text/event-stream", expired.Header().Get("Content-Type"))
		require.Regexp(t, `^event: expired\ndata: {"error":".*"next":"read the state again.*}\n\n$`, expired.Body.String())
	})
}
