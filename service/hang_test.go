package service_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestHealthzFailsOnlyWhileATrialExceedsTheHangTimeout(t *testing.T) {
	const takes = 90 * time.Second
	for name, test := range map[string]struct {
		hosted bool
		limit  time.Duration
		leaves bool
		fails  bool
	}{
		"while the caller waits": {},
		"without a caller":       {leaves: true, fails: true},
		"with a limit":           {limit: time.Minute, fails: true},
		"with a higher limit":    {limit: 2 * takes, leaves: true},
		"on a Host":              {hosted: true, leaves: true},
		"on a Host with a limit": {hosted: true, limit: time.Minute, fails: true},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			app := typed.New[int]()
			purge := typed.Command(app, "purge", func(*int, raft.Entry, int) (int, error) {
				time.Sleep(takes)
				return 0, nil
			})
			n, handler := startAlone(t, test.hosted, node.Options{StateMachine: app.NewMachine(), HangTimeout: test.limit})
			failsAfter := func(d time.Duration) bool {
				time.Sleep(d)
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/healthz", nil))
				return w.Code != http.StatusOK
			}
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			if test.leaves {
				time.AfterFunc(10*time.Second, leave)
			}
			done := make(chan error, 1)
			go func() {
				_, err := purge.Do(ctx, n, 0)
				done <- err
			}()

			require.False(t, failsAfter(50*time.Second))
			require.Equal(t, test.fails, failsAfter(30*time.Second))
			require.False(t, failsAfter(takes), "the command is committed, so a restart would run it again")
			time.Sleep(takes) // until the command is applied
			require.ErrorIs(t, <-done, ctx.Err())
		})
	}
}

func TestLongAlarmFailsHealthzOnlyIfTheLimitIsSet(t *testing.T) {
	const takes = 90 * time.Second
	for limit, status := range map[time.Duration]int{0: http.StatusOK, time.Minute: http.StatusServiceUnavailable} {
		bubble.Run(t, limit.String(), func(t *testing.T) {
			app, due := typed.New[bool](), time.Now().Add(10*time.Second)
			typed.Alarm(app, "purge", func(rung *bool) time.Time {
				if *rung {
					return time.Time{}
				}
				return due
			}, func(rung *bool, _ raft.Entry) {
				time.Sleep(takes)
				*rung = true
			})
			_, handler := startAlone(t, false, node.Options{StateMachine: app.NewMachine(), HangTimeout: limit})

			time.Sleep(takes)
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/healthz", nil))
			time.Sleep(2 * takes) // until the alarm is applied

			require.Equal(t, status, w.Code)
		})
	}
}

// startAlone starts a group of one, and returns the admin handler of its process.
func startAlone(t *testing.T, hosted bool, o node.Options) (*node.Node, http.Handler) {
	link, logger := transport.NewNetwork(1).Transport("n1:1"), slog.New(slog.DiscardHandler)
	t.Cleanup(func() { _ = link.Close() })
	o.Group, o.Bootstrap, o.Peers = "g", node.BootstrapIfEmpty, []raft.Peer{{ID: "n1", Addr: "n1:1"}}
	if !hosted {
		o.ID, o.Dir, o.Transport, o.Logger = "n1", t.TempDir(), link, logger
		n, err := node.Start(o)
		require.NoError(t, err)
		t.Cleanup(func() { _ = n.Stop(context.Background()) })
		return n, admin.Handler(n)
	}
	host, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: link, Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { _ = host.Stop(context.Background()) })
	n, err := host.Start(o)
	require.NoError(t, err)
	return n, admin.HostHandler(host)
}
