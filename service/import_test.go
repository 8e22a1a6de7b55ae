package service

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// importer runs the routes of an import on a follower. The members are a millisecond apart.
type importer struct {
	*tables
	node *node.Node
}

func newImporter(t *testing.T, machine string) importer {
	g := newTablesWith(t, machine, 3, snapshot.Policy{})
	for from := range 3 {
		for to := range 3 {
			g.network.SetLink(peerNumber(from).Addr, peerNumber(to).Addr, transport.Link{DelayMin: time.Millisecond, DelayMax: time.Millisecond})
		}
	}
	follower := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return g.nodes[i].Load().Status().Role != node.Leader })
	return importer{g, g.nodes[follower].Load()}
}

// submitRow sends one row of an import.
type submitRow func(r *http.Request, row int, done func(node.Result, error))

func (g importer) submitWait(r *http.Request, row int, done func(node.Result, error)) {
	g.node.SubmitWait(r.Context(), g.encode(strconv.Itoa(row)), done)
}

// route submits all rows, and then reports the first error.
func (g importer) route(rows int, submit submitRow) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var pending sync.WaitGroup
		errs := make([]error, rows)
		for i := range rows {
			pending.Add(1)
			submit(r, i, func(result node.Result, err error) {
				_, errs[i] = g.decode(result, err)
				pending.Done()
			})
		}
		pending.Wait()
		Reply(w, rows, cmp.Or(errs...))
	}
}

// attempt sends a request with a key to the route.
func (g importer) attempt(key string, route http.HandlerFunc) (answer *httptest.ResponseRecorder, took time.Duration) {
	s := &Server{streams: g.t.Context(), config: Config{RequestTimeout: time.Second}}
	s.routes.Store(new(http.Handler(route)))
	r, answer, began := httptest.NewRequest("POST", "/import", nil), httptest.NewRecorder(), time.Now()
	r.Header.Set("Idempotency-Key", key)
	s.handler().ServeHTTP(answer, r)
	return answer, time.Since(began)
}

func (g importer) requireRows(want string) {
	g.t.Helper()
	rows, err := g.rows(g.t.Context(), 0)
	require.NoError(g.t, err)
	require.Equal(g.t, want, strings.Join(rows, " "))
}

// withoutTimeFor returns submit, except that the context of one row has ended.
func withoutTimeFor(unlucky int, submit submitRow) submitRow {
	return func(r *http.Request, row int, done func(node.Result, error)) {
		if row == unlucky {
			ctx, cancel := context.WithTimeout(r.Context(), 0)
			defer cancel()
			r = r.WithContext(ctx)
		}
		submit(r, row, done)
	}
}

// The rows of a route without keys are the yardstick, because they go as fast as SubmitWait can send them.
func TestImportThatRunsOutOfTimeNamesAFasterWay(t *testing.T) {
	slow.Test(t)
	const rows = 20_000
	bubble.Run(t, "plain", func(t *testing.T) {
		g := newImporter(t, "plain")
		answer, _ := g.attempt("in turns", g.route(rows, g.submitWait))
		require.Equal(t, http.StatusGatewayTimeout, answer.Code)
		require.Contains(t, answer.Body.String(), "pass each a scope of its own with service.Once")

		answer, withoutKeys := g.attempt("without keys", Idempotent(g.route(rows, g.submitWait)))
		require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
		before, err := g.rows(t.Context(), 0)
		require.NoError(t, err)
		for range 2 {
			answer, took := g.attempt("with scopes", g.route(rows, func(r *http.Request, row int, done func(node.Result, error)) {
				g.node.SubmitWait(r.Context(), []byte("row"), done, Once(r, fmt.Sprint("ann/", row)))
			}))
			require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
			t.Logf("the import takes %v with keys, and %v without", took, withoutKeys)
			require.LessOrEqual(t, took, 2*withoutKeys)
			after, err := g.rows(t.Context(), 0)
			require.NoError(t, err)
			require.Equal(t, len(before)+rows, len(after))
		}
	})
}

func TestRetryCompletesAnImport(t *testing.T) {
	for _, machine := range []string{"plain", "typed"} {
		for _, unlucky := range []int{0, 3} {
			bubble.Run(t, fmt.Sprint(machine, "/SubmitWait/", unlucky), func(t *testing.T) {
				g := newImporter(t, machine)
				answer, _ := g.attempt("k", g.route(6, withoutTimeFor(unlucky, g.submitWait)))
				require.Contains(t, []int{http.StatusServiceUnavailable, http.StatusGatewayTimeout}, answer.Code, "a client retries")
				g.requireRows(strings.TrimSpace("0 1 2 "[:2*unlucky]))

				answer, _ = g.attempt("k", g.route(6, g.submitWait))
				require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
				g.requireRows("0 1 2 3 4 5")
			})
		}
		bubble.Run(t, machine+"/Session.Submit", func(t *testing.T) {
			g := newImporter(t, machine)
			var session *node.Session
			submit := func(r *http.Request, row int, done func(node.Result, error)) {
				if row == 0 {
					var err error
					session, err = g.node.NewSession(r.Context())
					require.NoError(t, err)
				}
				if command := g.encode(strconv.Itoa(row)); row == 4 {
					done(session.Apply(r.Context(), command))
				} else {
					session.Submit(r.Context(), command, done)
				}
			}
			g.attempt("k", g.route(6, withoutTimeFor(3, submit)))
			g.requireRows("0 1 2")

			answer, _ := g.attempt("k", g.route(6, submit))
			require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
			g.requireRows("0 1 2 3 4 5")
		})
	}
}

func TestEqualRowsStayAPrefix(t *testing.T) {
	bubble.Run(t, "plain", func(t *testing.T) {
		g := newImporter(t, "plain")
		var want []string
		for seed := range uint64(30) {
			chance, rows := rand.New(rand.NewPCG(seed, 0)), make([]int, 10)
			for i := range rows {
				rows[i] = chance.IntN(2)
			}
			submit := func(r *http.Request, i int, done func(node.Result, error)) { g.submitWait(r, rows[i], done) }
			g.attempt(fmt.Sprint(seed), g.route(len(rows), withoutTimeFor(chance.IntN(8), withoutTimeFor(chance.IntN(20), submit))))

			answer, _ := g.attempt(fmt.Sprint(seed), g.route(len(rows), submit))

			require.Equal(t, http.StatusOK, answer.Code, "seed %d: %s", seed, answer.Body)
			for _, row := range rows {
				want = append(want, strconv.Itoa(row))
			}
			g.requireRows(strings.Join(want, " "))
		}
	})
}

func TestRouteMayRepeatItsFailedRowsOrSkipOneThatIsTooLarge(t *testing.T) {
	bubble.Run(t, "repeat", func(t *testing.T) {
		g := newImporter(t, "plain")
		answer, _ := g.attempt("k", func(w http.ResponseWriter, r *http.Request) {
			g.route(6, withoutTimeFor(3, g.submitWait))(httptest.NewRecorder(), r)
			g.route(3, func(r *http.Request, row int, done func(node.Result, error)) { g.submitWait(r, 3+row, done) })(w, r)
		})
		require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
		g.requireRows("0 1 2 3 4 5")
	})
	bubble.Run(t, "repeat with Apply, and go on", func(t *testing.T) {
		g := newImporter(t, "plain")
		answer, _ := g.attempt("k", func(w http.ResponseWriter, r *http.Request) {
			g.route(2, withoutTimeFor(1, g.submitWait))(httptest.NewRecorder(), r)
			_, err := g.node.Apply(r.Context(), g.encode("1"))
			require.NoError(t, err)
			g.route(2, func(r *http.Request, row int, done func(node.Result, error)) { g.submitWait(r, 2+row, done) })(w, r)
		})
		require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
		g.requireRows("0 1 2 3")
	})
	bubble.Run(t, "skip", func(t *testing.T) {
		g := newImporter(t, "plain")
		for range 2 {
			answer, _ := g.attempt("k", g.route(4, func(r *http.Request, row int, done func(node.Result, error)) {
				if row == 1 {
					g.node.SubmitWait(r.Context(), make([]byte, 8<<20), done)
				} else {
					g.submitWait(r, row, done)
				}
			}))
			require.Contains(t, answer.Body.String(), raft.ErrTooLarge.Error())
			g.requireRows("0 2 3")
		}
	})
}

func TestRetryOfARouteThatWentOnAfterAFailureGetsTheCause(t *testing.T) {
	bubble.Run(t, "plain", func(t *testing.T) {
		g := newImporter(t, "plain")
		apply := func(r *http.Request, row int, done func(node.Result, error)) {
			done(g.node.Apply(r.Context(), g.encode(strconv.Itoa(row))))
		}
		g.attempt("k", g.route(4, withoutTimeFor(1, apply)))

		answer, _ := g.attempt("k", g.route(4, apply))

		require.Equal(t, http.StatusUnprocessableEntity, answer.Code)
		require.Contains(t, answer.Body.String(), "went on after one of its commands had failed")
		g.requireRows("0 2 3")
	})
}
