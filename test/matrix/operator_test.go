package matrix

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
)

// admin leads to the admin handlers of the running processes.
func (w *world) admin() table.Admin {
	return func(host string) http.Handler {
		if p := w.machine(raft.PeerID(host)).process.Load(); p != nil {
			return p.admin
		}
		return nil
	}
}

func (w *world) request(ctx context.Context, m *machine, method, path string, body []byte) ([]byte, error) {
	return w.admin().Request(ctx, method, "http://"+string(m.id)+path, body)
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
	c := placement.Cluster{Client: &http.Client{Transport: w.admin()}}
	for _, m := range w.running() {
		c.Addrs = append(c.Addrs, "http://"+string(m.id))
	}
	p, err := plan(c)
	if err != nil {
		return err
	}
	w.Note("plan: %v, skipped: %v", p.Steps, p.Skipped)
	return c.Run(ctx, p, nil)
}

// drainInCluster does what raftctl drain does in a cluster.
func (w *world) drainInCluster(ctx context.Context, m *machine) error {
	_, err := w.request(ctx, w.via(), http.MethodPost, "/cluster/drain?id="+string(m.id), nil)
	// A cluster forgets a dead process whose replicas it has replaced.
	isForgotten := errors.Is(err, table.ErrNotFound) && m.process.Load() == nil
	if err != nil && !isForgotten {
		return err
	}
	return table.Await(ctx, func() error {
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
