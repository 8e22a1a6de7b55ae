package compat

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// event is an event of the feed in testdata/typed, as JSON. The serial numbers count from 1.
type event struct {
	Cursor, Time, Key string
	Value             struct{ Serial uint64 }
}

// receiver takes the deliveries of a feed. It fails the test if an event is skipped, or differs when it is repeated.
type receiver struct {
	t   *testing.T
	url string

	mu     sync.Mutex
	events []event
}

func startReceiver(t *testing.T) *receiver {
	r := &receiver{t: t}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var batch []event
	if err := json.NewDecoder(request.Body).Decode(&batch); err != nil { // The sender may have been killed.
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range batch {
		switch serial, received := e.Value.Serial, uint64(len(r.events)); {
		case serial == received+1:
			r.events = append(r.events, e)
		case serial == 0 || serial > received:
			r.t.Errorf("the delivery has a gap: after event %d comes %+v", received, e)
			return
		default:
			assert.Equal(r.t, r.events[serial-1], e, "an event that is delivered again")
		}
	}
}

// count returns the number of events that have been delivered.
func (r *receiver) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.events)
}

// await returns the first n events, once they are delivered.
func (r *receiver) await(n uint64) (events []event) {
	eventually(r.t, "the feed is delivered", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if uint64(len(r.events)) < n {
			return fmt.Errorf("%d of %d events have arrived", len(r.events), n)
		}
		events = slices.Clone(r.events[:n])
		return nil
	})
	return events
}

// feedReader follows a feed as server-sent events, on any member.
type feedReader struct {
	cursor string
	events []event
}

// follow continues from the cursor until the reader has n events. It fails the test unless each event comes once.
func (r *feedReader) follow(m *member, n uint64) error {
	response, err := web.Get("http://" + m.http + "/events?after=" + r.cursor)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	require.NotEqual(m.t, http.StatusGone, response.StatusCode, "%v refuses the cursor %s", m, r.cursor)
	for stream := bufio.NewReader(response.Body); uint64(len(r.events)) < n; {
		line, err := stream.ReadString('\n')
		if err != nil || strings.HasPrefix(line, "event: error") {
			return fmt.Errorf("the stream (%s) ends after %d of %d events: %q, %v", response.Status, len(r.events), n, line, err)
		}
		if data, ok := strings.CutPrefix(line, "data:"); ok {
			var e event
			require.NoError(m.t, json.Unmarshal([]byte(data), &e))
			require.Equal(m.t, uint64(len(r.events)+1), e.Value.Serial, "the event after %s on %v", r.cursor, m)
			r.cursor, r.events = e.Cursor, append(r.events, e)
		}
	}
	return nil
}
