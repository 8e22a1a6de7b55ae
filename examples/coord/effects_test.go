package main

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// quiet is for tests in which something fails.
var quiet = rafttest.WithOptions(func(o *node.Options) { o.Logger = slog.New(slog.DiscardHandler) })

// inMemory is a RoundTripper that calls a handler. The response is a stream, so the handler may go on writing.
type inMemory http.HandlerFunc

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	body, pipe := io.Pipe()
	w := &pipedResponse{httptest.NewRecorder(), pipe, make(chan struct{}), sync.Once{}}
	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	go func() {
		defer pipe.Close()
		h(w, r)
		w.begin()
	}()
	<-w.begun
	return &http.Response{StatusCode: w.Code, Header: w.Header(), Body: body, ContentLength: -1}, nil
}

type pipedResponse struct {
	*httptest.ResponseRecorder
	pipe  io.Writer
	begun chan struct{}
	once  sync.Once
}

func (w *pipedResponse) begin() { w.once.Do(func() { close(w.begun) }) }
func (w *pipedResponse) Flush() {}

func (w *pipedResponse) Write(p []byte) (int, error) {
	w.begin()
	return w.pipe.Write(p)
}

func TestRedirectDoesNotCountAsDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		var receiver hook
		receiver.seen = map[typed.Cursor]time.Time{}
		w := webhook{"http://receiver/hook", inMemory(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/back-soon":
			case calls.Add(1) == 1:
				http.Redirect(w, r, "/back-soon", http.StatusFound)
			default:
				receiver.ServeHTTP(w, r)
			}
		})}
		g := rafttest.New(t, 3, changes.WithDelivery(app.NewMachine, "webhook", w.post), quiet)
		item, err := write.Do(t.Context(), g.Node("n1"), Write{Key: "order", Value: "paid"})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.NoError(t, receiver.reached(item.Rev))
	})
}

func TestClientsTakeALockInTurnWhileLeadersAreCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, mux := rafttest.New(t, 3, app.NewMachine, quiet), http.NewServeMux()
		members := map[string]*node.Node{"n1": g.Node("n1"), "n2": g.Node("n2"), "n3": g.Node("n3")}
		routes(mux, "", func(r *http.Request) typed.Target { return members[r.URL.Host] })
		transport := client.New("http://n1", "http://n2", "http://n3")
		transport.Base = inMemory(mux.ServeHTTP)

		var clients sync.WaitGroup
		var holders atomic.Int32
		var last atomic.Uint64
		for range 3 {
			clients.Go(func() {
				assert.NoError(t, withLock(t.Context(), &http.Client{Transport: transport}, "locks/a b", func(_ context.Context, token uint64) {
					assert.EqualValues(t, 1, holders.Add(1))
					assert.Greater(t, token, last.Swap(token))
					time.Sleep(lockTTL + time.Second)
					holders.Add(-1)
				}))
			})
		}
		// A bare mux gives commands no key. So these cuts fall between the handovers, and meet only renewals, which may run twice.
		for range 3 {
			time.Sleep(lockTTL / 2)
			g.Partition([]raft.PeerID{g.Leader()})
			time.Sleep(lockTTL / 3)
			g.Heal()
		}
		clients.Wait()
	})
}
