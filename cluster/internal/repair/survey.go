package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// requestTime is the timeout for this package's requests to other processes.
const requestTime = 20 * time.Second

// client calls the HTTP routes of package placement on a set of processes.
type client struct {
	// hosts gives each process a placeholder host name, because a process ID may be invalid in a URL.
	hosts map[raft.PeerID]string
	wire  http.RoundTripper
}

func (m *Loop) connect(processes []directory.Process) client {
	hosts, peers := map[raft.PeerID]string{}, map[string]raft.Peer{}
	for i, p := range processes {
		hosts[p.ID] = fmt.Sprint("process-", i)
		peers[hosts[p.ID]] = p.Peer()
	}
	find := func(host string) (raft.Peer, bool) {
		p, ok := peers[host]
		return p, ok
	}
	return client{hosts, m.Endpoint.RoundTripper(placementService, find)}
}

// survey returns the reports of the processes that answer, and the errors of the others.
func (c client) survey(ctx context.Context, query url.Values) (balance.Cluster, error) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	var errs []error
	processes := balance.Cluster{}
	for id := range c.hosts {
		calls.Go(func() {
			report := &balance.Process{}
			err := c.ask(ctx, http.MethodGet, id, "/placement", query, report)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, fmt.Errorf("%s has not reported its replicas: %w", id, err))
			} else {
				processes[id] = report
			}
		})
	}
	calls.Wait()
	return processes, errors.Join(errs...)
}

func (c client) ask(
	ctx context.Context, method string, to raft.PeerID, path string, query url.Values, answer any,
) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	u := url.URL{Scheme: "http", Host: c.hosts[to], Path: path, RawQuery: query.Encode()}
	request, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return err
	}
	response, err := c.wire.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(answer)
}
