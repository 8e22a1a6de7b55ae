package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// throughServer returns the response of a route behind a Server.
func throughServer(t *testing.T, r *http.Request, route http.HandlerFunc) *httptest.ResponseRecorder {
	s, w := &Server{streams: t.Context(), config: Config{RequestTimeout: 10 * time.Second}}, httptest.NewRecorder()
	s.routes.Store(new(http.Handler(route)))
	s.handler().ServeHTTP(w, r)
	return w
}

var errNoRow = errors.New("no such row")

// rowless is a plain state machine that refuses every command.
type rowless struct{}

func (rowless) Apply(raft.Entry) any             { return errNoRow }
func (rowless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (rowless) Restore(fsm.SnapshotReader) error { return nil }

func TestTheGroupsFailureIsRetriedInARoutesOwnJSON(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		for i, mux := range b.routes {
			n := b.Node(raft.PeerID(fmt.Sprint("n", i+1)))
			mux.HandleFunc("POST /own", func(w http.ResponseWriter, r *http.Request) {
				if _, err := pinNote.Do(r.Context(), n, "note", Key(r, "")); err != nil {
					http.Error(w, fmt.Sprintf(`{"error":%q}`, err), http.StatusServiceUnavailable)
					return
				}
				http.Redirect(w, r, "/slow", http.StatusMovedPermanently)
			})
		}
		c := b.client()
		b.warmUp(c)
		b.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
		_, err := client.Call[struct{}](t.Context(), c, "POST", "/own", nil)
		require.NoError(t, err)
	})
}

func TestAPlainRoutesFailureIsBlamedOnItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return rowless{} })
		leader := g.Leader()
		n := g.Node(leader)
		query := func(ctx context.Context) error {
			_, err := node.Query(ctx, n, func() (int, error) { return 0, errNoRow })
			return err
		}
		command := func(ctx context.Context) error {
			result, err := n.Apply(ctx, []byte("row"))
			if err != nil {
				return err
			}
			return result.Value.(error)
		}
		run := func(call func(context.Context) error) *httptest.ResponseRecorder {
			return throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
				Reply(w, 0, fmt.Errorf("row 7: %w", call(r.Context())))
			})
		}
		for _, w := range []*httptest.ResponseRecorder{run(query), run(command)} {
			require.Equal(t, 409, w.Code)
			require.JSONEq(t, `{"error":"row 7: no such row"}`, w.Body.String())
		}
		require.Equal(t, 500, run(func(context.Context) error { return errNoRow }).Code)
		for _, fault := range []error{syscall.EIO, &fs.PathError{Err: fs.ErrClosed}, io.ErrUnexpectedEOF, raft.ErrDiskFull, raft.ErrCorrupt} {
			w := run(func(ctx context.Context) error {
				_, err := node.Query(ctx, n, func() (int, error) { return 0, fault })
				return err
			})
			require.Equal(t, 500, w.Code, fault)
		}

		g.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2"}, []raft.PeerID{"n3"})
		require.Empty(t, run(command).Header().Get(routeHeader), "a retry with a key is safe")
		require.Empty(t, run(query).Header().Get(routeHeader))
		require.Empty(t, run(command).Header().Get(routeHeader), "the command is not in the log")
	})
}

func TestOnlyAMalformedTimeFromTheRequestGets400(t *testing.T) {
	for _, c := range []struct {
		target, body, parsed string
		status               int
	}{
		{"/?since=1%2F2", "", "1/2", 400},
		{"/days/never", "", "neverT00:00:00Z", 400},
		{"/", "", "", 400},
		{"/", `{"At":"soon"}`, "soon", 400},
		{"/", strings.Repeat(" ", maxHead) + `"soon"`, "soon", 400},
		{"/?id=7", "", "from another service", 500},
		{"/", `{"ID":7}`, "from another service", 500},
	} {
		w := throughServer(t, httptest.NewRequest("POST", c.target, strings.NewReader(c.body)), func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadAll(r.Body)
			at, err := time.Parse(time.RFC3339, c.parsed)
			Reply(w, at, err)
		})
		require.Equal(t, c.status, w.Code, "%+v", c)
	}
}

func TestARouteCanDecideWhoseFailureItReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return rowless{} })
		n := g.Node(g.Leader())

		w := throughServer(t, httptest.NewRequest("GET", "/?month=2026-13", nil), func(w http.ResponseWriter, r *http.Request) {
			_, err := time.Parse(time.DateOnly, r.FormValue("month")+"-01")
			Reply(w, 0, Error(400, err.Error()))
		})
		require.Equal(t, 400, w.Code)

		var status int
		w = throughServer(t, httptest.NewRequest("GET", "/", nil), func(w http.ResponseWriter, r *http.Request) {
			_, err := node.Query(r.Context(), n, func() (int, error) { return 0, Error(409, "no such row") })
			status, _, _ = Status(err)
			Reply(w, 0, err)
		})
		require.Equal(t, []int{409, 409}, []int{w.Code, status})

		g.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2"}, []raft.PeerID{"n3"})
		runsOf := func(fail func(http.ResponseWriter)) (runs int) {
			members := client.New("http://n1")
			members.Base = routeTransport{t, func(w http.ResponseWriter, r *http.Request) {
				runs++
				_, err := n.Read(r.Context())
				require.Error(t, err)
				fail(w)
			}}
			require.Equal(t, 503, statusOf((&http.Client{Transport: members}).Get("/")))
			return runs
		}
		ownError := func(w http.ResponseWriter) {
			http.Error(w, `{"error":"the mail is sent"}`, http.StatusServiceUnavailable)
		}
		require.Greater(t, runsOf(ownError), 1)
		require.Equal(t, 1, runsOf(func(w http.ResponseWriter) { w.Header().Set("Raft-Final", "true"); ownError(w) }))
		require.Equal(t, 1, runsOf(func(w http.ResponseWriter) { Reply(w, 0, Error(503, "the mail is sent")) }))
	})
}

// routeTransport passes each request to a route behind a Server.
type routeTransport struct {
	t     *testing.T
	route http.HandlerFunc
}

func (rt routeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return throughServer(rt.t, r, rt.route).Result(), nil
}
