package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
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

// step is one call of a route.
type step func(context.Context) error

// opaqueWriter is what middleware without the method Unwrap passes on.
type opaqueWriter struct{ http.ResponseWriter }

// replies has the ways in which a route reports an error.
var replies = map[string]func(http.ResponseWriter, error){
	"Reply":                   func(w http.ResponseWriter, err error) { Reply(w, 0, err) },
	"Reply behind middleware": func(w http.ResponseWriter, err error) { Reply(opaqueWriter{w}, 0, err) },
	"Status": func(w http.ResponseWriter, err error) {
		status, _, body := Status(err)
		_ = write(w, status, body)
	},
}

func failureOf(t *testing.T, w *httptest.ResponseRecorder) (f Failure) {
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &f), w.Body)
	return f
}

// counterSteps starts a typed group, and returns a command that adds one, and a query that stores the total.
func counterSteps(t *testing.T, total *int) (add func(context.Context, ...typed.DoOption) error, get step) {
	app := typed.New[int]()
	command := typed.Command(app, "add", func(n *int, _ raft.Entry, _ int) (int, error) { *n++; return *n, nil })
	query := typed.Query(app, "get", func(n *int, _ int) (int, error) { return *n, nil })
	g := rafttest.New(t, 3, app.NewMachine)
	n := g.Node(g.Leader())
	add = func(ctx context.Context, opts ...typed.DoOption) error {
		_, err := command.Do(ctx, n, 0, opts...)
		return err
	}
	return add, func(ctx context.Context) (err error) {
		*total, err = query.Do(ctx, n, 0)
		return err
	}
}

// tooLate runs a step as if the request's time had run out.
func tooLate(ctx context.Context, s step) error {
	ctx, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	return s(ctx)
}

func TestAFailureAfterACommandDoesNotSayThatNothingHasChanged(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		add, get := counterSteps(t, new(int))
		g := rafttest.New(t, 3, func() fsm.StateMachine { return rowless{} })
		n := g.Node(g.Leader())
		commands := map[string]step{
			"Do": func(ctx context.Context) error { return add(ctx) },
			"Apply": func(ctx context.Context) error {
				_, err := n.Apply(ctx, []byte("row"))
				return err
			},
			"SubmitWait": func(ctx context.Context) error {
				done := make(chan error, 1)
				n.SubmitWait(ctx, []byte("row"), func(_ node.Result, err error) { done <- err })
				return <-done
			},
			"ChangePeers": func(ctx context.Context) error {
				_, err := n.ChangePeers(ctx, node.SetPriority(g.Leader(), 1))
				return err
			},
		}
		failing := map[string]step{
			"command": commands["Do"], "Apply": commands["Apply"], "query": get,
			"Read": func(ctx context.Context) error {
				_, err := n.Read(ctx)
				return err
			},
			"Query": func(ctx context.Context) error {
				_, err := node.Query(ctx, n, func() (int, error) { return 0, nil })
				return err
			},
			"WaitApplied": func(ctx context.Context) error { return n.WaitApplied(ctx, 1<<40) },
			"NewSession": func(ctx context.Context) error {
				_, err := n.NewSession(ctx)
				return err
			},
			"ChangePeers": commands["ChangePeers"], "SubmitWait": commands["SubmitWait"],
		}
		for how, reply := range replies {
			for last, fail := range failing {
				run := func(first step) *httptest.ResponseRecorder {
					return throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
						require.NoError(t, first(r.Context()))
						reply(w, tooLate(r.Context(), fail))
					})
				}
				w := run(get)
				require.Equal(t, 503, w.Code, "%s: %s after a query", how, last)
				require.Equal(t, "no", failureOf(t, w).Changed)

				for first, command := range commands {
					w := run(command)
					require.Equal(t, 504, w.Code, "%s: %s after %s", how, last, first)
					require.Equal(t, "maybe", failureOf(t, w).Changed)
					require.NotContains(t, w.Body.String(), "safe to retry")

					// A route that works through a batch reports its first failure at the end.
					w = throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
						err := tooLate(r.Context(), fail)
						require.NoError(t, command(r.Context()))
						reply(w, err)
					})
					require.Equal(t, 504, w.Code, "%s: %s before %s", how, last, first)
					require.NotContains(t, w.Body.String(), "safe to retry")
				}
			}
		}
	})
}

// gated is a plain state machine that applies one command for each value that it receives.
type gated struct {
	rowless
	gate chan struct{}
}

func (m gated) Apply(raft.Entry) any {
	<-m.gate
	return nil
}

// A route sends several commands at once, and reports the first failure without waiting for the other commands.
func TestAFailureBesideAPendingCommandDoesNotSayThatNothingHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		g := rafttest.New(t, 1, func() fsm.StateMachine { return gated{gate: gate} })
		defer close(gate)
		n := g.Node(g.Leader())
		session, err := n.NewSession(t.Context())
		require.NoError(t, err)
		app := typed.New[int]()
		wait := typed.Command(app, "wait", func(*int, raft.Entry, int) (struct{}, error) { return <-gate, nil })
		other := rafttest.New(t, 1, app.NewMachine)
		to := other.Node(other.Leader())
		read := func(ctx context.Context) error {
			_, err := n.Read(ctx)
			return err
		}
		for name, command := range map[string]func(context.Context){
			"SubmitWait": func(ctx context.Context) { n.SubmitWait(ctx, []byte("row"), nil) },
			"Apply":      func(ctx context.Context) { _, _ = n.Apply(ctx, []byte("row")) },
			"Session":    func(ctx context.Context) { _, _ = session.Apply(ctx, []byte("row")) },
			"Do":         func(ctx context.Context) { _, _ = wait.Do(ctx, to, 0) },
		} {
			for how, reply := range replies {
				w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
					go command(r.Context())
					synctest.Wait()
					reply(w, tooLate(r.Context(), read))
				})
				gate <- struct{}{}
				assert.Equal(t, 504, w.Code, "%s beside %s", how, name)
				assert.Equal(t, "maybe", failureOf(t, w).Changed, "%s beside %s", how, name)
			}
		}
	})
}

func TestARestoreCountsAsACommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, func() fsm.StateMachine { return rowless{} })
		n := g.Node(g.Leader())
		var backup bytes.Buffer
		_, err := n.Backup(t.Context(), &backup)
		require.NoError(t, err)
		w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
			require.NoError(t, n.Restore(r.Context(), &backup))
			Reply(w, 0, tooLate(r.Context(), func(ctx context.Context) error { return n.WaitApplied(ctx, 1<<40) }))
		})
		require.Equal(t, "maybe", failureOf(t, w).Changed)
	})
}

func TestCreatingOrDeletingAGroupCountsAsACommand(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		host := node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: transport.NewNetwork(1).Transport("n1:1"), Logger: quiet}
		c, err := cluster.Start(t.Context(), host, bulletins,
			cluster.Options{Seeds: []string{"n1:1"}, Replicas: 1, Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		t.Cleanup(func() { _, _ = c.Stop(context.Background()), host.Transport.Close() })
		require.NoError(t, c.Create(t.Context(), "audit"))

		create := func(ctx context.Context) error { return c.Create(ctx, "acme") }
		remove := func(ctx context.Context) error { return c.Delete(ctx, "acme") }
		discard := func(ctx context.Context) error { return c.Discard(ctx, "acme") }
		list := func(ctx context.Context) error {
			_, err := c.Groups(ctx)
			return err
		}
		pin := func(ctx context.Context) error {
			_, err := pinNote.Do(ctx, c.Group("audit"), "note")
			return err
		}
		for how, reply := range replies {
			for _, route := range []struct {
				name        string
				first, late step
				status      int
				changed     string
			}{
				{"create", create, pin, 504, "maybe"},
				{"create a group that exists", create, pin, 503, "no"},
				{"delete", remove, pin, 504, "maybe"},
				{"delete a group that is gone", remove, pin, 503, "no"},
				{"create, and list", create, list, 504, "maybe"},
				{"discard", discard, pin, 504, "maybe"},
				{"create after a command", pin, create, 504, "maybe"},
				{"delete after a command", pin, remove, 504, "maybe"},
				{"create after a read", list, create, 503, "no"},
			} {
				w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
					require.NoError(t, route.first(r.Context()))
					reply(w, tooLate(r.Context(), route.late))
				})
				if assert.Equal(t, route.status, w.Code, "%s: %s", how, route.name) {
					assert.Equal(t, route.changed, failureOf(t, w).Changed, "%s: %s", how, route.name)
				}
			}
		}
	})
}

func TestOnlyTheServerKnowsOfACommandBesideTheFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add, get := counterSteps(t, new(int))
		w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
			err := tooLate(r.Context(), get)
			require.NoError(t, add(r.Context()))
			Reply(w, 0, err)
		})
		require.Equal(t, 504, w.Code)

		r := httptest.NewRequest("POST", "/", strings.NewReader("1"))
		r.ContentLength = leastBodyLimit + 1
		w = throughServer(t, r, func(w http.ResponseWriter, r *http.Request) {
			require.NoError(t, add(r.Context()))
			_, err := io.ReadAll(r.Body)
			Reply(w, 0, err)
		})
		require.Equal(t, 413, w.Code)
		require.NotEqual(t, "no", failureOf(t, w).Changed)
	})
}

// numbers is a plain state machine that refuses a command with the error of package json, unless it is a number.
type numbers struct{ rowless }

func (numbers) Apply(e raft.Entry) any { return json.Unmarshal(e.Data, new(int)) }

func TestAStateMachinesRefusalDoesNotHideAnotherCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return numbers{} })
		n := g.Node(g.Leader())
		command := func(text string) step {
			return func(ctx context.Context) error {
				result, err := n.Apply(ctx, []byte(text))
				refusal, _ := result.Value.(error)
				return errors.Join(err, refusal)
			}
		}
		applied, refused := command("1"), command("one")
		late := func(ctx context.Context) error { return tooLate(ctx, applied) }
		query := func(ctx context.Context) error {
			_, err := node.Query(ctx, n, func() (int, error) { return 0, json.Unmarshal([]byte("one"), new(int)) })
			return err
		}
		for name, c := range map[string]struct {
			steps   []step
			status  int
			changed string
		}{
			"refused":                {[]step{refused}, 400, "no"},
			"query":                  {[]step{query}, 400, "no"},
			"late, refused":          {[]step{late, refused}, 503, "no"},
			"applied, refused":       {[]step{applied, refused}, 400, "maybe"},
			"refused, applied":       {[]step{refused, applied}, 400, "maybe"},
			"applied, query":         {[]step{applied, query}, 400, "maybe"},
			"late, applied, refused": {[]step{late, applied, refused}, 504, "maybe"},
		} {
			w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
				var err error
				for _, s := range c.steps {
					err = errors.Join(err, s(r.Context()))
				}
				Reply(w, 0, err)
			})
			assert.Equal(t, c.status, w.Code, name)
			assert.Equal(t, c.changed, failureOf(t, w).Changed, name)
		}
	})
}

func TestTheClientAppliesACommandOnceIfALaterCallFails(t *testing.T) {
	for name, c := range map[string]struct{ sendsKey, usesKey bool }{
		"no key": {false, true}, "a key": {true, true}, "the request's key": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var total int
				add, get := counterSteps(t, &total)
				members := client.New("http://n1")
				members.RetryFor = 5 * time.Second
				members.Base = routeTransport{t, func(w http.ResponseWriter, r *http.Request) {
					if r.Method != "POST" {
						return // a probe
					}
					var opts []typed.DoOption
					if c.sendsKey && c.usesKey {
						opts = append(opts, Key(r, ""))
					}
					err := add(r.Context(), opts...)
					if err == nil {
						err = tooLate(r.Context(), get)
					}
					Reply(w, 0, err)
				}}
				r, err := http.NewRequestWithContext(t.Context(), "POST", "/", http.NoBody)
				require.NoError(t, err)
				if !c.sendsKey {
					r.Header.Set("Idempotency-Key", "")
				}
				response, err := members.RoundTrip(r)
				require.NotErrorIs(t, err, client.ErrNotApplied)
				require.NotEqual(t, 503, statusOf(response, err))
				require.NoError(t, get(t.Context()))
				require.Equal(t, 1, total)
			})
		})
	}
}

func TestAQuerysOwnErrorKeepsItsTextAfterACommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := typed.New[int]()
		touch := typed.Command(app, "touch", func(*int, raft.Entry, int) (int, error) { return 0, nil })
		find := typed.Query(app, "find", func(*int, int) (int, error) { return 0, errors.New("no such row") })
		g := rafttest.New(t, 1, app.NewMachine)
		n := g.Node(g.Leader())
		for how, reply := range replies {
			w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
				_, err := touch.Do(r.Context(), n, 0)
				require.NoError(t, err)
				_, err = find.Do(r.Context(), n, 0)
				reply(w, err)
			})
			require.Equal(t, 409, w.Code, how)
			require.Equal(t, Failure{Error: "no such row"}, failureOf(t, w), how)
		}
	})
}

func TestAKeyedFailureBeforeACommandDoesNotSayThatTheAttemptHasChangedNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add, _ := counterSteps(t, new(int))
		for how, reply := range replies {
			r := httptest.NewRequest("POST", "/", nil)
			r.Header.Set("Idempotency-Key", how)
			w := throughServer(t, r, func(w http.ResponseWriter, r *http.Request) {
				err := tooLate(r.Context(), func(ctx context.Context) error { return add(ctx, Key(r, "first")) })
				require.NoError(t, add(r.Context(), Key(r, "second")))
				reply(w, err)
			})
			require.Equal(t, 504, w.Code, how)
		}
	})
}

// A route sends several commands at once, and waits for all of them.
func TestCommandsThatAreAllRefusedHaveChangedNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add, _ := counterSteps(t, new(int))
		for how, reply := range replies {
			w := throughServer(t, httptest.NewRequest("POST", "/", nil), func(w http.ResponseWriter, r *http.Request) {
				errs := make(chan error)
				for range 2 {
					go func() { errs <- tooLate(r.Context(), func(ctx context.Context) error { return add(ctx) }) }()
				}
				reply(w, errors.Join(<-errs, <-errs))
			})
			require.Equal(t, 503, w.Code, how)
			require.Equal(t, "no", failureOf(t, w).Changed, how)
		}
	})
}
