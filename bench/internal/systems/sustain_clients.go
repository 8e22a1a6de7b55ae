//go:build !older

package systems

import (
	"bytes"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// retryingClients generates the load of the -sustain benchmark, from a separate process. All its clients share one
// client.Transport, which retries failed requests.
type retryingClients struct {
	store   httpStore
	network http.RoundTripper
	logOnce sync.Once

	failedAttempts, refusedKeys atomic.Uint64
}

func newRetryingClients() (system, error) { return &retryingClients{}, nil }

func (*retryingClients) listen(_, _ string) (string, error) { return "", nil }
func (*retryingClients) leads() bool                        { return false }
func (*retryingClients) read() error                        { return errNoReads }
func (*retryingClients) syncs() uint64                      { return 0 }
func (*retryingClients) stop() error                        { return nil }

func (c *retryingClients) start(peers []control.Peer) error {
	transport, err := newClientTransport(peers)
	transport.Base, c.network = c, &http.Transport{TLSClientConfig: transport.TLSClientConfig, ForceAttemptHTTP2: true}
	c.store = httpStore{url: "/kv/", client: &http.Client{Transport: transport}}
	return err
}

func (c *retryingClients) apply(value []byte) error {
	const values = 10_000
	err := c.store.put(keyName(rand.IntN(values)), value, "")
	if err == nil {
		return nil
	}
	c.logOnce.Do(func() { log.Println("the first request that failed:", err) })
	return workload.ErrCounted
}

// RoundTrip sends one HTTP attempt for the retrying client.Transport. Failures are counted here, because the
// Transport's caller does not see those that are retried.
func (c *retryingClients) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.network.RoundTrip(r)
	if err == nil && response.StatusCode == http.StatusOK {
		return response, nil
	}
	c.failedAttempts.Add(1)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if bytes.Contains(text, []byte("typed.KeyLimits")) {
		c.refusedKeys.Add(1)
	}
	copied := *response
	copied.Body = io.NopCloser(bytes.NewReader(text))
	return &copied, nil
}

func (c *retryingClients) do(r control.Request) (control.Answer, error) {
	if r.Op != control.OpStatus {
		return control.Answer{}, unknown(r)
	}
	return control.Answer{Attempts: control.Attempts{Failed: c.failedAttempts.Load(), RefusedKeys: c.refusedKeys.Load()}}, nil
}
