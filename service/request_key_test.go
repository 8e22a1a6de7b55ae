package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// typedTable is a [table] for package typed, with the default options.
type typedTable struct{ Rows typed.Map[int, string] }

var (
	tableApp = typed.New[typedTable]()
	addRow   = typed.Command(tableApp, "add", func(s *typedTable, _ raft.Entry, row string) (int, error) {
		s.Rows.Set(s.Rows.Len(), row)
		if strings.HasSuffix(row, refusedRow) {
			return 0, errNoRow
		}
		return s.Rows.Len() - 1, nil
	})
	allRows = typed.Query(tableApp, "all", func(s *typedTable, _ struct{}) (rows []string, _ error) {
		for _, row := range s.Rows.All() {
			rows = append(rows, row)
		}
		return rows, nil
	})
)

// refusedRow ends a row that addRow refuses after it has added the row.
const refusedRow = "/refused"

// way is one way in which a route can add a row without passing a key. It has a group of its own.
type way struct {
	add  func(ctx context.Context, row string) (position int, err error)
	rows func() []string
}

// forwarder is a wrapper of a typed.Target.
type forwarder struct{ typed.Target }

func submit(ctx context.Context, n *node.Node, cmd []byte) (result node.Result, err error) {
	done := make(chan struct{})
	n.SubmitWait(ctx, cmd, func(r node.Result, failure error) {
		result, err = r, failure
		close(done)
	})
	<-done
	return result, err
}

func startCluster(t *testing.T, groups ...string) *cluster.Cluster {
	return startProcess(t, transport.NewNetwork(1), "n1", groups...)
}

// startProcess starts a process of the cluster whose seed is n1, and creates groups with one replica.
func startProcess(t *testing.T, network *transport.Network, id string, groups ...string) *cluster.Cluster {
	host := node.HostOptions{ID: raft.PeerID(id), Dir: t.TempDir(), Transport: network.Transport(id + ":1"), Logger: quiet}
	c, err := cluster.Start(t.Context(), host, tableApp, cluster.Options{Seeds: []string{"n1:1"}, Replicas: 1, Admit: autopilot.AdmitAll})
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = c.Stop(context.Background()), host.Transport.Close() })
	for _, name := range groups {
		require.NoError(t, c.Create(t.Context(), name))
	}
	return c
}

func rowsOf(t *testing.T, to typed.Target) []string {
	rows, err := allRows.Do(t.Context(), to, struct{}{})
	require.NoError(t, err)
	return rows
}

func plainWay(t *testing.T, call string) way {
	g := newTables(t, "plain", 3)
	n, machine := g.nodes[0].Load(), g.tables[0]
	session, err := n.NewSession(t.Context())
	require.NoError(t, err)
	add := func(ctx context.Context, row string) (_ int, err error) {
		var result node.Result
		switch call {
		case "Apply":
			result, err = n.Apply(ctx, []byte(row))
		case "Session":
			result, err = session.Apply(ctx, []byte(row))
		case "SubmitWait":
			result, err = submit(ctx, n, []byte(row))
		}
		position, _ := result.Value.(int)
		return position, err
	}
	return way{add, func() []string { rows, _ := machine.all(); return rows }}
}

func typedWay(t *testing.T, to typed.Target, call string) way {
	add := func(ctx context.Context, row string) (_ int, err error) {
		var result node.Result
		switch call {
		case "Do":
			return addRow.Do(ctx, to, row)
		case "wrapper":
			return addRow.Do(ctx, forwarder{to}, row)
		case "Apply":
			result, err = to.Apply(ctx, addRow.Encode(row))
		case "SubmitWait":
			result, err = submit(ctx, to.(*node.Node), addRow.Encode(row))
		}
		if err != nil {
			return 0, err
		}
		return addRow.Result(result.Value)
	}
	return way{add, func() []string { return rowsOf(t, to) }}
}

func startTypedTable(t *testing.T) *node.Node {
	g := rafttest.New(t, 1, tableApp.NewMachine)
	return g.Node(g.Leader())
}

// eachWay runs a test with each kind of group, and each call that sends a command to it.
func eachWay(t *testing.T, test func(*testing.T, way)) {
	for _, name := range []string{
		"plain/Apply", "plain/Session", "plain/SubmitWait", "typed/Do", "typed/wrapper", "typed/Apply", "typed/SubmitWait",
		"cluster/Do", "cluster/wrapper", "cluster/Apply",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				switch kind, call, _ := strings.Cut(name, "/"); kind {
				case "plain":
					test(t, plainWay(t, call))
				case "typed":
					test(t, typedWay(t, startTypedTable(t), call))
				case "cluster":
					test(t, typedWay(t, startCluster(t, "acme").Group("acme"), call))
				}
			})
		})
	}
}

// attempt sends a write with a key, and further headers as pairs of a name and a value.
func attempt(t *testing.T, key string, route http.HandlerFunc, headers ...string) string {
	r := httptest.NewRequest("POST", "/", nil)
	r.Header.Set("Idempotency-Key", key)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	w := throughServer(t, r, route)
	return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
}

// inOrder returns a route that adds rows until one fails, and replies with their positions.
func (by way) inOrder(rows ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		positions := make([]int, len(rows))
		var err error
		for i := 0; i < len(rows) && err == nil; i++ {
			positions[i], err = by.add(r.Context(), rows[i])
		}
		Reply(w, positions, err)
	}
}

func TestARetryOfAKeylessRouteIsAppliedOnce(t *testing.T) {
	slow.Test(t)
	eachWay(t, func(t *testing.T, by way) {
		require.Equal(t, "200 [0]", attempt(t, "k", by.inOrder("a")), "an attempt that ends early")
		require.Equal(t, "200 [0,1,2]", attempt(t, "k", by.inOrder("a", "a", "b")))
		require.Equal(t, "200 [0,1,2]", attempt(t, "k", by.inOrder("a", "a", "b"), retryHeader, "true"))
		require.Regexp(t, `^422 .*"changed":"maybe"`, attempt(t, "k", by.inOrder("b")), "a retry that skips commands")
		require.Regexp(t, `^422 `, attempt(t, "k", by.inOrder("a", "a", "b at another time")))

		require.Equal(t, "200 [3]", attempt(t, "other", by.inOrder("a")))
		require.Equal(t, "200 [4]", attempt(t, "", by.inOrder("a")))
		require.Equal(t, "200 [5]", attempt(t, "k", Idempotent(by.inOrder("a")), retryHeader, "true"))
		expired := time.Now().Add(-time.Minute).UTC().Format(http.TimeFormat)
		require.Regexp(t, `^422 .*expired`, attempt(t, "late", by.inOrder("a"), expiresHeader, expired))
		require.Len(t, by.rows(), 6)
	})
}

func TestAStoredResultReachesNoCallerWithOtherCredentials(t *testing.T) {
	slow.Test(t)
	eachWay(t, func(t *testing.T, by way) {
		route := func(w http.ResponseWriter, r *http.Request) {
			clear(r.Header) // as middleware may do
			by.inOrder("a")(w, r)
		}
		callers := [][]string{
			nil, {"Authorization", "ann"}, {"Authorization", "bob"}, {"Cookie", "ann"}, {"Cookie", "bob"}, {"X-Api-Key", "ann"},
		}
		for first := range callers {
			key, answer := fmt.Sprint(first), fmt.Sprintf("200 [%d]", first)
			require.Equal(t, answer, attempt(t, key, route, callers[first]...))
			for second := range callers {
				if got := attempt(t, key, route, callers[second]...); first == second {
					require.Equal(t, answer, got)
				} else {
					require.Regexp(t, "^422 ", got, "%v after %v", callers[second], callers[first])
				}
			}
		}
		require.Len(t, by.rows(), len(callers))
	})
}

// sideBySide returns a route that starts a goroutine for each row.
func sideBySide(add func(context.Context, string) (int, error), rows ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var all sync.WaitGroup
		errs := make([]error, len(rows))
		for i, row := range rows {
			all.Go(func() { _, errs[i] = add(r.Context(), row) })
		}
		all.Wait()
		Reply(w, len(rows), errors.Join(errs...))
	}
}

func TestCommandsSideBySideAreNeverAppliedTwice(t *testing.T) {
	slow.Test(t)
	eachWay(t, func(t *testing.T, by way) {
		require.Equal(t, "200 2", attempt(t, "k", sideBySide(by.add, "a", "b")), "an attempt whose other commands are lost")
		for _, order := range []string{"dcba", "cdab", "badc", "abcd"} {
			require.Regexp(t, "^(200|422) ", attempt(t, "k", sideBySide(by.add, strings.Split(order, "")...)))
		}
		// Goroutines may never have come in a fitting order, so complete the request in that of the log.
		rows := by.rows()
		missing := slices.DeleteFunc(strings.Split("abcd", ""), func(row string) bool { return slices.Contains(rows, row) })
		require.Equal(t, "200 [0,1,2,3]", attempt(t, "k", by.inOrder(append(rows, missing...)...)))
		require.ElementsMatch(t, []string{"a", "b", "c", "d"}, by.rows())
	})
}

func TestEachGroupOfAClusterCountsItsOwnCommands(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, "a", "b")
		add := func(ctx context.Context, group string) (int, error) {
			if _, err := addRow.Do(ctx, c.Group(group), "row"); err != nil {
				return 0, err
			}
			return addRow.Do(ctx, forwarder{c.Group(group)}, "row")
		}
		require.Equal(t, "200 2", attempt(t, "k", sideBySide(add, "a", "b")))
		require.Equal(t, "200 2", attempt(t, "k", sideBySide(add, "b", "a")))
		require.Len(t, rowsOf(t, c.Group("a")), 2)
		require.Len(t, rowsOf(t, c.Group("b")), 2)
	})
}

func TestTheKeyOfARequestMeetsNoKeyOfTheProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startTypedTable(t)
		route := func(w http.ResponseWriter, r *http.Request) {
			var errs [3]error
			_, errs[0] = addRow.Do(r.Context(), n, "row")
			_, errs[1] = addRow.Do(r.Context(), n, "row", Key(r, ""))
			_, errs[2] = addRow.Do(r.Context(), n, "row", Key(r, "ann"))
			Reply(w, 0, errors.Join(errs[:]...))
		}
		require.Equal(t, "200 0", attempt(t, "k", route))
		require.Equal(t, "200 0", attempt(t, "k", route))
		require.Len(t, rowsOf(t, n), 3)
	})
}

func TestAKeylessRetryMayHaveNewRandomFieldsOrAReplacedCommand(t *testing.T) {
	type token struct {
		Name   string
		Secret string `codec:",random"`
	}
	app := typed.New[int]()
	old := typed.Command(app, "old", func(runs *int, _ raft.Entry, _ string) (int, error) { *runs++; return *runs, nil })
	issue := typed.Command(app, "issue", func(runs *int, _ raft.Entry, _ token) (int, error) { *runs++; return *runs, nil },
		typed.Replaces(old, func(t token) string { return t.Name }))
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine)
		n := g.Node(g.Leader())
		before := way{add: func(ctx context.Context, name string) (int, error) { return old.Do(ctx, n, name) }}
		for i, to := range []typed.Target{n, forwarder{n}} {
			after := way{add: func(ctx context.Context, secret string) (int, error) { return issue.Do(ctx, to, token{"name", secret}) }}
			for j, first := range []http.HandlerFunc{before.inOrder("name"), after.inOrder("secret")} {
				key, answer := fmt.Sprint(i, j), fmt.Sprintf("200 [%d]", 2*i+j+1)
				require.Equal(t, answer, attempt(t, key, first, "Cookie", "ann"))
				require.Equal(t, answer, attempt(t, key, after.inOrder("another secret"), "Cookie", "ann"))
				require.Regexp(t, "^422 ", attempt(t, key, after.inOrder("secret"), "Cookie", "bob"))
				require.Regexp(t, "^422 ", attempt(t, key, after.inOrder("secret")))
			}
		}
	})
}

func TestARouteThatDropsTheContextNeverSaysThatNothingHasChanged(t *testing.T) {
	slow.Test(t)
	eachWay(t, func(t *testing.T, by way) {
		route := func(w http.ResponseWriter, _ *http.Request) {
			_, err := by.add(context.Background(), "title")
			require.NoError(t, err)
			_, err = by.add(context.Background(), strings.Repeat("x", 5<<20))
			Reply(w, 0, err)
		}
		require.Regexp(t, `^413 .*"changed":"maybe"`, attempt(t, "", route))
	})
}

func TestTheClientDoesNotRepeatTheFailureOfARouteThatDropsTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var total int
		add, get := counterSteps(t, &total)
		ways := map[string]func(http.ResponseWriter, error){
			"text": func(w http.ResponseWriter, err error) { http.Error(w, err.Error(), http.StatusServiceUnavailable) },
		}
		for how, reply := range replies {
			ways[how] = reply
		}
		for how, reply := range ways {
			runs := 0
			route := func(w http.ResponseWriter, r *http.Request) {
				if r.Method == "POST" {
					runs++
					require.NoError(t, add(context.Background()))
					reply(w, tooLate(context.Background(), get))
				}
			}
			call := func(route http.HandlerFunc) error {
				members := client.New("http://n1")
				members.RetryFor, members.Base = 5*time.Second, routeTransport{t, route}
				_, err := client.Call[int](t.Context(), &http.Client{Transport: members}, "POST", "/", nil)
				return err
			}
			err := call(route)
			require.Error(t, err, how)
			require.NotErrorIs(t, err, client.ErrNotApplied, how)
			if failure, ok := errors.AsType[*client.StatusError](err); ok {
				require.NotEqual(t, "no", failure.Changed, how)
			}
			require.Equal(t, 1, runs, how)

			require.Error(t, call(Idempotent(route)), how)
			require.Greater(t, runs, 2, how)
		}
	})
}

func TestTheClientRepeatsARouteThatDropsTheContextButPassesItsOwnKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var total, calls int
		add, get := counterSteps(t, &total)
		for how, reply := range replies {
			hasFailed := false
			route := func(w http.ResponseWriter, r *http.Request) {
				if r.Method != "POST" {
					return
				}
				require.NoError(t, add(context.Background(), Key(r, "ann")))
				if hasFailed {
					Reply(w, 0, nil)
					return
				}
				hasFailed = true
				reply(w, tooLate(context.Background(), get))
			}
			members := client.New("http://n1")
			members.Base = routeTransport{t, route}
			_, err := client.Call[int](t.Context(), &http.Client{Transport: members}, "POST", "/", nil)
			require.NoError(t, err, how)
			calls++
			require.NoError(t, get(t.Context()))
			require.Equal(t, calls, total, how)
		}
	})
}

func TestAGetWithAKeyIsAppliedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		by := typedWay(t, startTypedTable(t), "Do")
		for range 2 {
			r := httptest.NewRequest("GET", "/next", nil)
			r.Header.Set("Idempotency-Key", "k")
			require.JSONEq(t, "[0]", throughServer(t, r, by.inOrder("a")).Body.String())
		}
	})
}

// Status, and Reply behind some middleware, write "no" for these failures, because they see only the error.
func TestTheClientNeverReportsAnAppliedWriteAsNotApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add, get := counterSteps(t, new(int))
		unseen := context.Background()
		routes := map[string]func(*http.Request) error{
			"own key": func(r *http.Request) error {
				require.NoError(t, add(unseen, Key(r, "ann")))
				return tooLate(unseen, get)
			},
			"idempotent": func(r *http.Request) error {
				Idempotent(func(http.ResponseWriter, *http.Request) { require.NoError(t, add(unseen)) })(nil, r)
				return tooLate(unseen, get)
			},
			"context dropped after a command": func(r *http.Request) error {
				require.NoError(t, add(r.Context()))
				return tooLate(unseen, get)
			},
			"body decoded after a command": func(r *http.Request) error {
				require.NoError(t, add(r.Context()))
				return Decode(r, new(int))
			},
		}
		for how, reply := range replies {
			for name, route := range routes {
				members := client.New("http://n1")
				members.RetryFor, members.Base = 3*time.Second, routeTransport{t, func(w http.ResponseWriter, r *http.Request) {
					if r.Method == "POST" {
						reply(w, route(r))
					}
				}}
				_, err := client.Call[int](t.Context(), &http.Client{Transport: members}, "POST", "/", "no number")
				require.Error(t, err, "%s: %s", how, name)
				require.NotErrorIs(t, err, client.ErrNotApplied, "%s: %s", how, name)
			}
		}
	})
}

func TestAnErrorWarnsOnceOfAnEarlierAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		by := plainWay(t, "Apply")
		answer := attempt(t, "k", func(w http.ResponseWriter, r *http.Request) {
			Reply(w, 0, tooLate(r.Context(), func(ctx context.Context) error { _, err := by.add(ctx, "a"); return err }))
		})
		require.Equal(t, 1, strings.Count(answer, "an earlier call with the key"), answer)
	})
}

func checkFailureAfterCommand(t *testing.T, by way) {
	add := func(ctx context.Context) error {
		_, err := by.add(ctx, "a")
		return err
	}
	for how, reply := range replies {
		fail := func(w http.ResponseWriter, r *http.Request) { reply(w, tooLate(r.Context(), add)) }
		require.Regexp(t, `^503 .*"changed":"no"`, attempt(t, "", fail), how)
		require.Regexp(t, `^504 .*"changed":"maybe"`, attempt(t, "", func(w http.ResponseWriter, r *http.Request) {
			require.NoError(t, add(r.Context()))
			fail(w, r)
		}), how)
	}
}

func TestAFailureAfterAnyKindOfCommandSaysMaybe(t *testing.T) {
	slow.Test(t)
	eachWay(t, checkFailureAfterCommand)
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork(1)
		startProcess(t, network, "n1", "acme")
		checkFailureAfterCommand(t, typedWay(t, startProcess(t, network, "n2").Group("acme"), "Apply"))
	})
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, func() fsm.StateMachine { return wrapperMachine{tableApp.NewMachine()} })
		checkFailureAfterCommand(t, way{add: func(ctx context.Context, _ string) (int, error) {
			_, err := g.Node(g.Leader()).Apply(ctx, []byte(wrapperCommand))
			return 0, err
		}})
	})
}

// wrapperMachine wraps a typed state machine, and has one command of its own.
type wrapperMachine struct{ fsm.StateMachine }

const wrapperCommand = "own"

func (m wrapperMachine) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m wrapperMachine) Apply(e raft.Entry) any {
	if string(e.Data) == wrapperCommand {
		return nil
	}
	return m.StateMachine.Apply(e)
}
