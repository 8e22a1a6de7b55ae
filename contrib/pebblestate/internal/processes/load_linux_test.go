package processes

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/typed"
)

// load places orders concurrently. It retries each one with its key, on one member after the other, until it knows the
// outcome.
type load struct {
	g        *group
	writers  sync.WaitGroup
	stopping atomic.Bool

	mu sync.Mutex
	// placed holds the serial number of each acknowledged order.
	placed map[string]string
}

const writers = 8

func (g *group) startLoad() *load {
	l := &load{g: g, placed: map[string]string{}}
	g.t.Cleanup(l.writers.Wait)
	for w := range writers {
		l.writers.Go(func() { l.write(g.t.Context(), w) })
	}
	return l
}

func (l *load) write(ctx context.Context, writer int) {
	target := writer
	// The pace keeps the state small on a fast machine.
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	for n := 0; !l.stopping.Load(); n++ {
		<-pace.C
		id := fmt.Sprintf("%d-%d", writer, n)
		// Every eighth order has the serial number of a much earlier one, whose entry in the index is on disk by now.
		serial, isDuplicate := "s"+id, n%8 == 7
		if isDuplicate {
			serial = fmt.Sprintf("s%d-%d", writer, n/16*8)
		}
		accepted, err := l.g.place(ctx, &target, id, serial)
		if err != nil {
			return
		}
		if accepted == isDuplicate {
			l.g.t.Errorf("order %s with the serial number %s: accepted is %v", id, serial, accepted)
		}
		if accepted {
			l.mu.Lock()
			l.placed[id] = serial
			l.mu.Unlock()
		}
	}
}

// place begins with the member of the given number, which it advances after each failure. It fails only if ctx ends.
func (g *group) place(ctx context.Context, target *int, id, serial string) (accepted bool, err error) {
	form := url.Values{"id": {id}, "serial": {serial}, "note": {strings.Repeat(rand.Text(), 100)}}.Encode()
	for ; ctx.Err() == nil; *target++ {
		if call(ctx, "POST", g.members[*target%len(g.members)].url("/orders?"+form), nil, &accepted) == nil {
			return accepted, nil
		}
		time.Sleep(5 * time.Millisecond)
	}
	return false, ctx.Err()
}

func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.placed)
}

// advance waits until n more orders are acknowledged.
func (l *load) advance(n int) {
	l.g.t.Helper()
	goal := l.count() + n
	launch.Await(l.g.t, "more orders are acknowledged", func() error {
		if missing := goal - l.count(); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

// finish ends the load, and requires that each acknowledged order, and no other, was placed and shipped once.
func (l *load) finish() {
	g := l.g
	g.awaitReady()
	l.advance(writers)
	l.stopping.Store(true)
	l.writers.Wait()
	n := len(l.placed)
	for _, m := range g.members {
		var got totals
		launch.Await(g.t, m.id+" has shipped all orders", func() error {
			err := g.call("GET", m.url("/totals"), &got)
			if err == nil && got.Shipments < got.Orders {
				err = fmt.Errorf("it has %+v", got)
			}
			return err
		})
		require.Equal(g.t, totals{n, n, n}, got, m.id)
	}
	launch.Await(g.t, "all events are delivered", func() error { return g.receiver.has(l.placed) })
	require.Equal(g.t, 2*n, g.receiver.distinct(), "an event may be delivered again, but only with the same cursor")
	g.requireEqualStates()

	var backup []byte
	g.await("a backup is taken", "POST", g.anyOnDisk().url("/raft/backup"), &backup)
	l.requireAllOrders(g.inspect(bytes.NewReader(backup), "state", "-"))
}

// requireAllOrders checks the output of "inspect state".
func (l *load) requireAllOrders(printed []byte) {
	var state struct{ Orders map[string]order }
	require.NoError(l.g.t, json.Unmarshal(printed, &state))
	require.Equal(l.g.t, len(l.placed), len(state.Orders))
	for id, serial := range l.placed {
		o := state.Orders[id]
		require.True(l.g.t, o.Serial == serial && o.Placements == 1 && o.Shipments == 1, "order %s is %+v", id, o)
	}
}

// receiver gets the events of the feed.
type receiver struct {
	mu      sync.Mutex
	cursors map[eventID]map[string]bool
}

type eventID struct{ order, what string }

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var batch []typed.Event[string]
	if err := json.NewDecoder(request.Body).Decode(&batch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range batch {
		id := eventID{e.Key, e.Value}
		if r.cursors[id] == nil {
			r.cursors[id] = map[string]bool{}
		}
		r.cursors[id][string(e.Cursor)] = true
	}
}

// has returns an error unless both events of each order have arrived.
func (r *receiver) has(orders map[string]string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for order := range orders {
		for _, what := range []string{"placed", "shipped"} {
			if r.cursors[eventID{order, what}] == nil {
				return fmt.Errorf("no event says that %s is %s", order, what)
			}
		}
	}
	return nil
}

func (r *receiver) distinct() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cursors := range r.cursors {
		n += len(cursors)
	}
	return n
}
