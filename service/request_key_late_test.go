package service

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func dateIn(d time.Duration) string { return time.Now().Add(d).UTC().Format(http.TimeFormat) }

// acceptJob returns the context that a route has left to a goroutine. The request's key expires in a minute.
func acceptJob(t *testing.T, key string, headers ...string) (ctx context.Context) {
	attempt(t, key, func(w http.ResponseWriter, r *http.Request) {
		ctx = context.WithoutCancel(r.Context())
		w.WriteHeader(http.StatusAccepted)
	}, append(headers, expiresHeader, dateIn(time.Minute))...)
	return ctx
}

func TestACommandThatBeginsAfterItsRouteIsAppliedHoweverLate(t *testing.T) {
	slow.Test(t)
	eachWay(t, func(t *testing.T, by way) {
		first, unmarked, marked := acceptJob(t, "k"), acceptJob(t, "k"), acceptJob(t, "k", retryHeader, "true")
		onlyMarked := acceptJob(t, "other", retryHeader, "true")
		time.Sleep(3 * time.Minute)
		for _, ctx := range []context.Context{first, unmarked, marked} {
			for want, row := range []string{"a", "b"} {
				position, err := by.add(ctx, row)
				require.NoError(t, err)
				require.Equal(t, want, position)
			}
		}
		_, err := by.add(onlyMarked, "c")
		require.ErrorIs(t, err, raft.ErrKeyExpired)
		require.Equal(t, []string{"a", "b"}, by.rows())
	})
}

func TestLateCommandsOfSubmitWaitKeepTheirBytesAndOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTables(t, "plain", 3)
		job := acceptJob(t, "k")
		time.Sleep(3 * time.Minute)
		buffer, errs := make([]byte, 1), make(chan error, 3)
		for _, row := range []byte("abc") {
			ctx, cancel := context.WithCancel(job)
			buffer[0] = row
			g.nodes[0].Load().SubmitWait(ctx, buffer, func(_ node.Result, err error) { errs <- err })
			cancel()
		}
		for range 3 {
			require.NoError(t, <-errs)
		}
		rows, _ := g.tables[0].all()
		require.Equal(t, []string{"a", "b", "c"}, rows)
	})
}

// A follower forwards the command, and then hears nothing until the group has forgotten the key. A snapshot replaces the
// command's entry, so the call retries by itself.
func TestALateCommandWhoseAnswerIsLostRunsOnce(t *testing.T) {
	for _, machine := range []string{"plain", "typed"} {
		synctest.Test(t, func(t *testing.T) {
			g, at := newTables(t, machine, 3), 0
			if g.nodes[0].Load().Status().Role == node.Leader {
				at = 1
			}
			n, job := g.nodes[at].Load(), acceptJob(t, "k")
			others := []int{(at + 1) % 3, (at + 2) % 3}
			for _, other := range others {
				g.network.SetLink(peerNumber(other).Addr, peerNumber(at).Addr, transport.Link{Cut: true})
			}
			time.AfterFunc(3*time.Minute, func() {
				for _, other := range others {
					_, err := g.nodes[other].Load().Snapshot(t.Context())
					assert.NoError(t, err)
					g.network.SetLink(peerNumber(other).Addr, peerNumber(at).Addr, transport.Link{})
				}
			})
			var err error
			var rows []string
			if machine == "typed" {
				_, err = addRow.Do(job, n, "a")
				rows = rowsOf(t, n)
			} else {
				_, err = n.Apply(job, []byte("a"))
				rows, _ = node.Query(t.Context(), n, g.tables[at].all)
			}
			require.Equal(t, []string{"a"}, rows, machine)
			require.ErrorIs(t, err, raft.ErrKeyExpired, machine)
		})
	}
}

func TestAFullTableOfLastingKeysNamesTheRemedyAndAdmitsANewClient(t *testing.T) {
	app := typed.New[int](typed.KeyLimits(time.Hour, 2, 0))
	count := typed.Command(app, "count", func(runs *int, _ raft.Entry, _ string) (int, error) { *runs++; return *runs, nil })
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine)
		n := g.Node(g.Leader())
		route := way{add: func(ctx context.Context, row string) (int, error) { return count.Do(ctx, n, row) }}.inOrder("a", "b")
		require.Equal(t, "200 [1,2]", attempt(t, "first", route))
		require.Regexp(t, `^503 .*counts commands.*Idempotency-Expires`, attempt(t, "second", route))
		require.Regexp(t, `Each command takes a key.*Idempotency-Expires`, n.Health().Warnings)

		members := client.New("http://n1")
		members.Base = dated{routeTransport{t, route}}
		runs, err := client.Call[[]int](t.Context(), &http.Client{Transport: members}, "POST", "/", nil)
		require.NoError(t, err)
		require.Equal(t, []int{3, 4}, runs)
	})
}

// dated adds the header Date to each response, as a server of net/http does.
type dated struct{ http.RoundTripper }

func (d dated) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := d.RoundTripper.RoundTrip(r)
	if err == nil {
		response.Header.Set("Date", dateIn(0))
	}
	return response, err
}
