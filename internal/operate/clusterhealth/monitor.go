package clusterhealth

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/relay"
	"github.com/jraft-go/jraft/raft"
)

const (
	// SyncTime is how long an operator's request waits for an up-to-date copy of the cluster's directory. After that,
	// the possibly stale local copy is used.
	SyncTime = 2 * time.Second
	// reportTime is how long the other processes have to answer.
	reportTime = 3 * time.Second
	// maxReportBytes limits the size of one process's health report. It suffices even if the process runs the maximum
	// number of groups, and each has a problem.
	maxReportBytes = 128 << 20

	reportPath = "/cluster/report" // served only to other processes
)

// Monitor collects health reports from a cluster's processes, and relays admin requests to them.
type Monitor struct {
	Cluster
	server *relay.Server
	admin  atomic.Pointer[http.Handler] // nil until Mount is called

	gathering chan struct{} // a semaphore, held while reports are gathered
	last      *View
}

// New returns the Monitor of a process.
func New(c Cluster, log *slog.Logger) *Monitor {
	o := &Monitor{Cluster: c, gathering: make(chan struct{}, 1)}
	o.server = relay.NewServer(http.HandlerFunc(o.serve), log)
	return o
}

// Close cancels the requests that other processes have relayed to this one.
func (o *Monitor) Close() { o.server.Close() }

// Answer handles a message that another process has sent with [Cluster.Call], as part of a relayed HTTP request.
func (o *Monitor) Answer(ctx context.Context, from raft.PeerID, message []byte) ([]byte, error) {
	return o.server.Answer(ctx, from, message)
}

// Mount sets the handler for the admin requests that other processes relay to this one.
func (o *Monitor) Mount(admin http.Handler) { o.admin.Store(&admin) }

// Relay forwards a request to another process. See [relay.Call.Do].
func (o *Monitor) Relay(
	ctx context.Context, to raft.PeerID, r relay.Request, w http.ResponseWriter,
) error {
	return relay.Call(o.Call).Do(ctx, to, r, w)
}

// serve handles a relayed request. It ignores write errors, which mean that the other process has gone.
func (o *Monitor) serve(w http.ResponseWriter, r *http.Request) {
	switch admin := o.admin.Load(); {
	case r.URL.Path == reportPath:
		_ = json.NewEncoder(w).Encode(o.report())
	case admin != nil:
		(*admin).ServeHTTP(w, r)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(adminjson.Failure{
			Error: string(o.Host().ID()) + " serves no admin routes", Code: adminjson.CodeStarting, Changed: "no",
			Next: "wait until it has started; the program must call admin.ClusterHandler in every process",
		})
	}
}

// Look returns the health of the cluster. It queries all processes unless the cached result is newer than the given
// time, so concurrent callers share the work. The caller must not modify the result.
func (o *Monitor) Look(ctx context.Context, since time.Time) (*View, error) {
	select {
	case o.gathering <- struct{}{}:
		defer func() { <-o.gathering }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if o.last == nil || !o.last.Time.After(since) {
		facts := o.gather(ctx)
		if err := ctx.Err(); err != nil {
			// Discard the reports, because the canceled requests would make healthy processes appear to be down.
			return nil, err
		}
		o.last = judge(facts)
	}
	return o.last, nil
}

// Confirm updates the local copy of the cluster's directory, and reports whether it succeeded within [SyncTime].
func (o *Monitor) Confirm(ctx context.Context) bool {
	if o.Pilot().Node() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, SyncTime)
	defer cancel()
	return o.Sync(ctx) == nil
}

func (o *Monitor) gather(ctx context.Context) *facts {
	self := o.Host().Status()
	f := &facts{id: self.ID, cluster: self.Cluster, time: time.Now(), quorum: o.Confirm(ctx),
		stray: o.Stray, reports: map[raft.PeerID]*report{}, silent: map[raft.PeerID]error{}}
	f.intent = o.Intent()
	if len(f.intent.Processes) == 0 {
		f.starting = o.Pilot().Doing()
	}
	if _, listed := f.process(self.ID); !listed {
		f.unjoined = true
		f.intent.Processes = append(f.intent.Processes,
			adminjson.ClusterProcess{ID: self.ID, Addr: self.Addr})
	}

	ctx, cancel := context.WithTimeout(ctx, reportTime)
	defer cancel()
	var asked sync.WaitGroup
	var mu sync.Mutex
	for _, p := range f.intent.Processes {
		asked.Go(func() {
			r, err := o.ask(ctx, p.ID)
			mu.Lock()
			defer mu.Unlock()
			if errors.Is(err, context.DeadlineExceeded) {
				f.silent[p.ID] = fmt.Errorf("asked for %v", reportTime)
			} else if err != nil {
				f.silent[p.ID] = err
			} else {
				f.reports[p.ID] = r
			}
		})
	}
	asked.Wait()
	return f
}

func (o *Monitor) ask(ctx context.Context, id raft.PeerID) (*report, error) {
	if id == o.Host().ID() {
		return o.report(), nil
	}
	var answer bodyRecorder
	err := o.Relay(ctx, id, relay.Request{Method: http.MethodGet, URL: reportPath}, &answer)
	if err != nil {
		return nil, err
	}
	r := &report{}
	if json.Unmarshal(answer.body.Bytes(), r) != nil || r.ID != id {
		return nil, fmt.Errorf("its answer is not a report of %s", id)
	}
	return r, nil
}

// bodyRecorder is a ResponseWriter that keeps only the body.
type bodyRecorder struct{ body bytes.Buffer }

// Header implements http.ResponseWriter.
func (*bodyRecorder) Header() http.Header { return http.Header{} }

// WriteHeader implements http.ResponseWriter.
func (*bodyRecorder) WriteHeader(int) {}

// Write implements http.ResponseWriter.
func (c *bodyRecorder) Write(p []byte) (int, error) {
	if c.body.Len()+len(p) > maxReportBytes {
		return 0, errors.New("its report is too large")
	}
	return c.body.Write(p)
}
