package service

import (
	"encoding/json"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// replyTo returns the status and the body with which Reply answers an error.
func replyTo(t *testing.T, err error) (int, failure) {
	w := httptest.NewRecorder()
	Reply(w, "unused", err)
	var body failure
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
	bubble.Test(t, func(t *testing.T) {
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
