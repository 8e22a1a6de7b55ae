package snapshotter

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// host is the snapshotters of one process, in virtual time.
type host struct {
	*Shared
	t       *testing.T
	workers *apply.Workers
	rand    *rand.Rand
}

func newHost(t *testing.T, bytesPerSecond int64) *host {
	h := &host{NewShared(bytesPerSecond), t, apply.NewWorkers(), rand.New(rand.NewPCG(1, 1))}
	t.Cleanup(func() {
		h.workers.Close()
		require.Empty(t, h.alarms.tasks, "nothing refers to a member that has ended")
		require.Equal(t, []int{maxSaves, maxInstalls}, []int{h.saves.free, h.installs.free})
	})
	return h
}

// machine is a state machine that only saves.
type machine func(ctx context.Context, w fsm.SnapshotWriter) error

func (m machine) Apply(raft.Entry) any             { return nil }
func (m machine) Snapshot() (fsm.Saver, error)     { return m, nil }
func (m machine) Restore(fsm.SnapshotReader) error { return nil }
func (m machine) Release()                         {}

func (m machine) Save(ctx context.Context, w fsm.SnapshotWriter) error { return m(ctx, w) }

func stateOf(bytes int) machine { return fsm.Bytes(make([]byte, bytes)).Save }

// replica is a member that has applied one entry. It is its own listener and transport.
type replica struct {
	*Snapshotter
	transport.Transport
	source   *replica // answers its requests; nil: nobody does
	progress atomic.Int64
}

func (h *host) start(m machine, p snapshot.Policy) *replica {
	files := vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
	store, err := snapshot.Open(files, "s", snapshot.Options{Group: "g", Peer: "p"})
	require.NoError(h.t, err)
	a, r, epoch := apply.New(m, 0), &replica{}, time.Now()
	first := raft.Entry{Term: 1, Index: 1, Kind: raft.EntryConfiguration,
		Data: raft.EncodeConfiguration(raft.Configuration{Voters: []raft.Peer{{ID: "p", Addr: "a:1"}}})}
	require.NoError(h.t, a.Apply([]raft.Entry{first}, []apply.Waiter{nil}))
	fail := func(err error) { h.t.Error(err) }
	r.Snapshotter = New(h.t.Context(), Options{
		Shared: h.Shared, Store: store, Transport: r, Listener: r, Policy: p.WithDefaults(), BytesPerSecond: p.BytesPerSecond,
		Seed: h.rand.Uint64(), Logger: slog.New(slog.DiscardHandler), Fail: fail,
		Now: func() time.Duration { return time.Since(epoch) }, Applied: func() raft.Index { return 1 },
		Took: func(time.Duration) {}, Recover: func(string) {},
	}, raft.SnapshotMeta{})
	r.Run(h.workers.Start(a, func() {}, fail))
	h.t.Cleanup(r.Wait)
	return r
}

func (r *replica) SnapshotSaved(raft.SnapshotMeta)                      {}
func (r *replica) InstallProgress(raft.LogID, int64)                    { r.progress.Add(1) }
func (r *replica) InstallEnded(raft.SnapshotMeta, snapshot.Reader) bool { return false }

func (r *replica) Call(ctx context.Context, _ string, q *transport.Request) ([]byte, error) {
	if r.source == nil {
		return nil, sleep(ctx, 24*time.Hour)
	}
	return r.source.Serve(ctx, q.Body)
}

func (r *replica) hasSnapshot() bool { return len(r.o.Store.All()) > 0 }

// timeSave returns how long a snapshot on request takes.
func (r *replica) timeSave(t *testing.T) time.Duration {
	begun := time.Now()
	_, err := r.Snapshot(t.Context(), 1, true)
	require.NoError(t, err)
	return time.Since(begun)
}

// startInstall starts a member that installs a snapshot of that size from another host.
func (h *host) startInstall(from *host, bytes int) *replica {
	r := h.start(stateOf(0), snapshot.Policy{})
	r.source = from.start(stateOf(bytes), snapshot.Policy{})
	r.source.timeSave(h.t)
	r.Install(raft.Peer{ID: "q"}, r.source.o.Store.All()[0])
	return r
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// gauge knows how many savers have run at the same time.
type gauge struct {
	mu        sync.Mutex
	now, most int
}

func (g *gauge) add(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.now += n
	g.most = max(g.most, g.now)
}
