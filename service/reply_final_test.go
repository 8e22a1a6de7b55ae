package service

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// replyTo returns the status and the body with which Reply answers an error.
func replyTo(t *testing.T, err error) (int, Failure) {
	w := httptest.NewRecorder()
	Reply(w, "unused", err)
	var body Failure
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &body))
	return w.Code, body
}

func TestAQueryThatCanNeverSucceedGets500(t *testing.T) {
	type link struct{ Next *link }
	app := typed.New[int]()
	chain := typed.Query(app, "chain", func(_ *int, length int) (head *link, err error) {
		for range length {
			head = &link{head}
		}
		return head, nil
	})
	stranger := typed.Query(typed.New[int](), "stranger", func(*int, int) (int, error) { return 0, nil })
	errOf := func(_ *link, err error) error { return err }
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine)
		n := g.Node(g.Leader())
		_, ofAnotherApp := stranger.Do(t.Context(), n, 1)
		for _, err := range []error{
			errOf(chain.Do(t.Context(), n, 400)),
			errOf(chain.Do(t.Context(), n, 1, node.MaxStale(-1))),
			errOf(chain.Do(t.Context(), &direct{}, 1)),
			ofAnotherApp,
		} {
			status, body := replyTo(t, err)
			require.Equal(t, 500, status, err)
			require.Equal(t, "no", body.Changed)
			require.Contains(t, body.Next, "don't repeat")
		}

		status, _ := replyTo(t, errOf(chain.Do(t.Context(), (*node.Node)(nil), 1)))
		require.Equal(t, 503, status, "another member can answer")
	})
}

func TestARefusedPanicIsNotCalledSafeToRetry(t *testing.T) {
	app := typed.New[int]()
	broken := typed.Command(app, "broken", func(*int, raft.Entry, int) (int, error) { panic("a bug") })
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine)
		_, err := broken.Do(t.Context(), g.Node(g.Leader()), 1)
		_, body := replyTo(t, err)
		require.Contains(t, body.Next, "don't repeat")
		require.Contains(t, body.Error, "would panic")
		require.NotContains(t, body.Error, "retry")
	})
}

func TestTheClientDoesNotRetryTheProgramsOwn503(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			Reply(w, 0, fmt.Errorf("order: %w", Error(http.StatusServiceUnavailable, "sold out")))
		}
	}))
	defer server.Close()
	c := &http.Client{Transport: client.New(server.URL)}
	require.Equal(t, http.StatusServiceUnavailable, statusOf(c.Post("/orders", "", nil)))
}
