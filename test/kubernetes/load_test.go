package kubernetes

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	writePause = 50 * time.Millisecond
	// maxPending bounds the writes that are not acknowledged yet. Without a bound, the retries of a short stall would
	// overload a small machine for good. A write that is left out counts as failed.
	maxPending = 200
)

// load is a client of the Service. It writes with idempotency keys, in turn over a kept connection and a
// new one. A write whose first attempt fails counts as failed, and is repeated until it succeeds.
type load struct {
	*testing.T
	url     string
	queues  []string // their paths
	clients [2]http.Client
	// write sends the nth write of a step. By default, it enqueues a job.
	write func(client, n int)
	// check fails the test if an acknowledged write is lost. The default is checkJobIDs.
	check func()

	mu           sync.Mutex
	ids          map[string][]int // that were acknowledged, by queue
	sent, failed int
	slowest      time.Duration
}

func newLoad(t *testing.T, url string, config *tls.Config, queues []string) *load {
	l := &load{T: t, url: url, queues: queues, ids: map[string][]int{}}
	l.write = func(client, n int) { l.enqueue(client, queues[n*7%len(queues)]) }
	l.check = l.checkJobIDs
	for i := range l.clients {
		l.clients[i] = http.Client{Timeout: 12 * time.Second, Transport: &http.Transport{
			DisableKeepAlives: i == 1, TLSClientConfig: config,
		}}
	}
	return l
}

func (l *load) try(client int, method, path, content, key string) ([]byte, error) {
	connection := "no connection"
	ctx := httptrace.WithClientTrace(l.Context(), &httptrace.ClientTrace{
		GotConn: func(c httptrace.GotConnInfo) {
			connection = fmt.Sprintf("from %v, idle for %v", c.Conn.LocalAddr(), c.IdleTime)
		},
	})
	r, err := http.NewRequestWithContext(ctx, method, l.url+path, strings.NewReader(content))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Idempotency-Key", key)
	response, err := l.clients[client].Do(r)
	if err != nil {
		return nil, fmt.Errorf("%w (%s)", err, connection)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}

// do is send for a request without a body.
func (l *load) do(client int, method, path string) []byte { return l.send(client, method, path, "") }

// send repeats a request until it succeeds. It returns nil if that takes five minutes.
func (l *load) send(client int, method, path, content string) []byte {
	key, began := rand.Text(), time.Now()
	body, err := l.try(client, method, path, content, key)
	l.mu.Lock()
	l.sent++
	l.slowest = max(l.slowest, time.Since(began))
	if err != nil {
		l.failed++
		if l.failed <= 5 {
			l.Log(began.Format(time.TimeOnly), method, path, "failed:", err)
		}
	}
	l.mu.Unlock()
	for err != nil {
		if time.Since(began) > 5*time.Minute || l.Context().Err() != nil {
			l.Errorf("%s %s never succeeds: %v", method, path, err)
			return nil
		}
		time.Sleep(2 * time.Second)
		body, err = l.try(client, method, path, content, key)
	}
	return body
}

func (l *load) enqueue(client int, queue string) {
	var job struct{ ID int }
	_ = json.Unmarshal(l.do(client, http.MethodPost, queue+"/jobs?payload=x"), &job) // see checkJobIDs
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ids[queue] = append(l.ids[queue], job.ID)
}

// forAll calls f for each queue, a few at a time.
func (l *load) forAll(f func(queue string)) {
	var workers sync.WaitGroup
	for part := range slices.Chunk(l.queues, len(l.queues)/8+1) {
		workers.Go(func() {
			for i := 0; i < len(part) && !l.Failed(); i++ {
				f(part[i])
			}
		})
	}
	workers.Wait()
}

// during writes while f runs, and returns when all writes are acknowledged.
func (l *load) during(f func()) {
	ctx, cancel := context.WithCancel(l.Context())
	var writes sync.WaitGroup
	defer writes.Wait()
	defer cancel()
	pending := make(chan struct{}, maxPending)
	writes.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			select {
			case pending <- struct{}{}:
				writes.Go(func() {
					l.write(i%2, i)
					<-pending
				})
			default:
				l.mu.Lock()
				l.sent++
				l.failed++
				l.mu.Unlock()
			}
			time.Sleep(writePause)
		}
	})
	f()
}

// checkJobIDs fails unless every acknowledged write was applied once, and is still there. A queue numbers
// its jobs from 1, so a write that was lost would give its number to the next one.
func (l *load) checkJobIDs() {
	l.forAll(func(queue string) { l.enqueue(0, queue) })
	for queue, ids := range l.ids {
		slices.Sort(ids)
		for i, id := range ids {
			require.Equal(l, i+1, id, "the numbers of the %d jobs of %q", len(ids), queue)
		}
	}
}
