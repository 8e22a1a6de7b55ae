package matrix

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// RoundTrip passes a request for http://ID/ to the admin handler of that machine, without a socket.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(linkDelay)
	p := w.machine(raft.PeerID(r.URL.Host)).process.Load()
	if p == nil {
		return nil, errors.New("connection refused")
	}
	served := r.Clone(r.Context())
	if served.Body == nil {
		served.Body = http.NoBody
	}
	answer := make(chan *http.Response, 1)
	go func() { answer <- serve(p.admin, served) }()
	select {
	case response := <-answer:
		if response == nil {
			return nil, errors.New("the connection broke")
		}
		return response, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// serve returns nil if the handler aborts its response.
func serve(h http.Handler, r *http.Request) *http.Response {
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
	}()
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, r)
	return recorder.Result()
}

var errNotFound = errors.New("not found")

func (w *world) request(ctx context.Context, m *machine, method, path string, body []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+string(m.id)+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := w.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(response.Body)
	switch response.StatusCode {
	case http.StatusOK:
		return text, err
	case http.StatusNotFound:
		return nil, fmt.Errorf("%w: %s", errNotFound, text)
	}
	return nil, fmt.Errorf("%s: %s", response.Status, strings.Join(strings.Fields(string(text)), " "))
}

func (w *world) viewCluster(ctx context.Context) (v adminjson.Cluster, _ error) {
	text, err := w.request(ctx, w.via(), http.MethodGet, "/cluster", nil)
	if err != nil {
		return v, err
	}
	err = json.Unmarshal(text, &v)
	return v, err
}

// place plans and runs a command of package placement, with the addresses of all running processes.
func (w *world) place(ctx context.Context, plan func(placement.Cluster) (placement.Plan, error)) error {
	c := placement.Cluster{Client: &http.Client{Transport: w}}
	for _, m := range w.running() {
		c.Addrs = append(c.Addrs, "http://"+string(m.id))
	}
	p, err := plan(c)
	if err != nil {
		return err
	}
	w.note("plan: %v, skipped: %v", p.Steps, p.Skipped)
	return c.Run(ctx, p, nil)
}

// drainInCluster does what raftctl drain does in a cluster.
func (w *world) drainInCluster(ctx context.Context, m *machine) error {
	_, err := w.request(ctx, w.via(), http.MethodPost, "/cluster/drain?id="+string(m.id), nil)
	// A cluster forgets a dead process whose replicas it has replaced.
	isForgotten := errors.Is(err, errNotFound) && m.process.Load() == nil
	if err != nil && !isForgotten {
		return err
	}
	return await(ctx, func() error {
		v, err := w.viewCluster(ctx)
		if err == nil && !isDrained(v, m.id) {
			return fmt.Errorf("%s is not drained: directory %v, processes %v", m.id, v.Directory, v.Processes)
		}
		return err
	})
}

func isDrained(v adminjson.Cluster, id raft.PeerID) bool {
	isTarget := func(m adminjson.Move) bool { return m.To == id }
	isInUse := func(p adminjson.ClusterProcess) bool { return p.ID == id && (p.Replicas > 0 || !p.Drained) }
	d := v.Directory
	return d.Quorum && d.Leader != "" && !slices.Contains(d.Voters, id) &&
		!slices.ContainsFunc(v.Repair.Moves, isTarget) && !slices.ContainsFunc(v.Processes, isInUse)
}
