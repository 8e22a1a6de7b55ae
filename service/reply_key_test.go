package service

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// refusing is a group that refuses every command before it enters the log.
type refusing struct{ cause error }

func (r refusing) Apply(context.Context, []byte, ...node.ApplyOption) (node.Result, error) {
	return node.Result{}, &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: r.cause}
}

func commandWithRoomForOneKey() (*typed.App[int], *typed.CommandOf[int, int]) {
	app := typed.New[int](typed.KeyLimits(time.Hour, 1, 0))
	return app, typed.Command(app, "order", func(*int, raft.Entry, int) (int, error) { return 0, nil })
}

func TestARefusalBeforeTheKeyIsLookedUpDoesNotSayThatNothingHasChanged(t *testing.T) {
	_, order := commandWithRoomForOneKey()
	targets := []typed.Target{(*node.Node)(nil)}
	for _, cause := range []error{
		raft.ErrVersion, raft.ErrNoLeader, raft.ErrBusy, raft.ErrDiskFull, raft.ErrTooLarge, raft.ErrStopped,
		raft.ErrTermChanged, cluster.ErrNoGroup, context.DeadlineExceeded,
	} {
		targets = append(targets, refusing{cause})
	}
	for _, to := range targets {
		_, plain := order.Do(t.Context(), to, 1)
		plainStatus, body := replyTo(t, plain)
		require.Equal(t, "no", body.Changed)

		_, err := order.Do(t.Context(), to, 1, typed.Key("k"))
		require.ErrorContains(t, err, "an earlier call with the key may have been applied")
		require.IsType(t, &raft.Error{}, err)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), "that is about this call")
		if r, ok := to.(refusing); ok {
			require.ErrorIs(t, err, r.cause)
		}
		status, body := replyTo(t, err)
		require.Equal(t, plainStatus, status, err)
		require.Equal(t, "maybe", body.Changed, err)
		require.Contains(t, body.Next, "keep the key")
	}
}

func TestTheServerKnowsThatARequestHasAKey(t *testing.T) {
	app, order := commandWithRoomForOneKey()
	full := &direct{machine: app.NewMachine()}
	_, err := order.Do(t.Context(), full, 1, typed.Key("the first"))
	require.NoError(t, err)

	mux := http.NewServeMux()
	mux.HandleFunc("/json", func(w http.ResponseWriter, r *http.Request) {
		Reply(wrappedWriter{w}, 0, json.NewDecoder(r.Body).Decode(new(int)))
	})
	mux.HandleFunc("/full", func(w http.ResponseWriter, r *http.Request) {
		n, err := order.Do(r.Context(), full, 1, Key(r, ""))
		Reply(w, n, err)
	})
	routes := http.Handler(mux)
	starting, witness, serving := &Server{}, &Server{}, &Server{}
	witness.config.Node.Witness = true
	serving.config.RequestBodyLimit = 10
	serving.routes.Store(&routes)

	changed := func(s *Server, method, path, body, key string) string {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Idempotency-Key", key)
		s.handler().ServeHTTP(w, r)
		var f Failure
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &f), w.Body)
		return f.Changed
	}
	for i, c := range []struct {
		server *Server
		body   string
	}{{starting, "1"}, {witness, "1"}, {serving, "{]"}, {serving, strings.Repeat("1", 11)}} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			require.Equal(t, "maybe", changed(c.server, "POST", "/json", c.body, "k"))
			require.Equal(t, "no", changed(c.server, "POST", "/json", c.body, ""))
			require.Equal(t, "no", changed(c.server, "GET", "/json", c.body, "k"))
		})
	}
	require.Equal(t, "no", changed(serving, "POST", "/full", "", "k"), "a full table has looked the key up")
}

// wrappedWriter is what middleware passes on.
type wrappedWriter struct{ http.ResponseWriter }

func (w wrappedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
