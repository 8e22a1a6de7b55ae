//go:build !baseline

package systems

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// restartPatience ends a child process whose groups never apply their logs.
const restartPatience = 10 * time.Minute

// replayMachine counts its commands, and computes their checksum. It has no snapshots, so every restart replays the log.
type replayMachine struct {
	// gate is closed when commands may be applied.
	gate    <-chan struct{}
	begun   atomic.Bool
	applied atomic.Int64
	sum     uint32
}

func (m *replayMachine) Apply(e raft.Entry) any {
	m.begun.Store(true)
	<-m.gate
	m.sum = crc32.Update(m.sum, crc32.IEEETable, e.Data)
	m.applied.Add(1)
	return nil
}

var errNoSnapshots = errors.New("this benchmark needs the whole log")

func (*replayMachine) Snapshot() (fsm.Saver, error)     { return nil, errNoSnapshots }
func (*replayMachine) Restore(fsm.SnapshotReader) error { return errNoSnapshots }

// restartedHost is the Host of a child process. Each of its groups has one voter.
type restartedHost struct {
	RestartJob
	nodes    []*node.Node
	machines []*replayMachine
	gate     chan struct{}
}

// RunRestart does the RestartJob in args, and writes a RestartResult.
func RunRestart(args []string, out io.Writer) (err error) {
	h := &restartedHost{gate: make(chan struct{})}
	if len(args) != 1 {
		return errors.New("need one job")
	}
	if err := json.Unmarshal([]byte(args[0]), &h.RestartJob); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), restartPatience)
	defer cancel()
	openGate := sync.OnceFunc(func() { close(h.gate) })
	if h.Mode != RestartStuck {
		openGate()
	}
	var r RestartResult
	endWatch := watchPeaks(&r)
	began, link := time.Now(), transport.NewNetwork(1).Transport("n1:1")
	host, err := node.NewHost(node.HostOptions{
		ID: "n1", Dir: h.Dir, Transport: link, MaxGroups: h.Groups,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return err
	}
	defer func() {
		openGate()
		err = errors.Join(err, host.Stop(ctx), link.Close())
	}()
	err = h.startGroups(host, raft.Peer{ID: "n1", Addr: link.Addr()})
	if err == nil && h.Mode == RestartFill {
		err = testbed.ForEachConcurrently(h.Groups, 8, func(i int) error { return h.fill(ctx, h.nodes[i]) })
	}
	if err == nil && h.Mode == RestartStuck {
		r.Held, err = h.weighStuck(ctx)
		openGate()
	}
	if err == nil {
		err = h.awaitAll(ctx, func(m *replayMachine) bool { return m.applied.Load() == int64(h.Commands) })
	}
	r.Took = time.Since(began)
	endWatch()
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(r)
}

func (h *restartedHost) startGroups(host *node.Host, self raft.Peer) error {
	for i := range h.Groups {
		m := &replayMachine{gate: h.gate}
		o := node.Options{
			Group: raft.GroupID(fmt.Sprint("g", i)), Peers: []raft.Peer{self}, Bootstrap: node.BootstrapIfEmpty, StateMachine: m,
		}
		o.Snapshot.Entries, o.Snapshot.Bytes = -1, -1
		n, err := host.Start(o)
		if err != nil {
			return err
		}
		h.nodes, h.machines = append(h.nodes, n), append(h.machines, m)
	}
	return nil
}

// fill writes the commands of one group.
func (h *restartedHost) fill(ctx context.Context, n *node.Node) (err error) {
	if _, err := n.Read(ctx); err != nil {
		return err
	}
	const burst = 16
	command, results := make([]byte, h.Bytes), make(chan error, burst)
	for left := h.Commands; left > 0 && err == nil; left -= burst {
		for range min(left, burst) {
			n.Submit(command, func(_ node.Result, err error) { results <- err })
		}
		for range min(left, burst) {
			err = errors.Join(err, <-results)
		}
	}
	return err
}

func (h *restartedHost) awaitAll(ctx context.Context, done func(*replayMachine) bool) error {
	for i, m := range h.machines {
		for !done(m) {
			if err := errors.Join(ctx.Err(), h.nodes[i].Err()); err != nil {
				return fmt.Errorf("group %d has applied %d of %d commands: %w", i, m.applied.Load(), h.Commands, err)
			}
			<-time.After(2 * time.Millisecond)
		}
	}
	return nil
}

// weighStuck waits until all state machines are stuck and the memory has stopped growing, and returns its size.
func (h *restartedHost) weighStuck(ctx context.Context) (held uint64, err error) {
	if err := h.awaitAll(ctx, func(m *replayMachine) bool { return m.begun.Load() }); err != nil {
		return 0, err
	}
	for {
		<-time.After(time.Second)
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		before := held
		held = m.HeapAlloc + m.StackInuse
		if held <= before+before/1000 {
			return max(held, before), nil
		}
	}
}

// watchPeaks samples the memory into r, until the returned function is called.
func watchPeaks(r *RestartResult) (end func()) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	var ended atomic.Bool
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ; !ended.Load(); <-time.After(5 * time.Millisecond) {
			metrics.Read(samples)
			r.PeakLive = max(r.PeakLive, samples[0].Value.Uint64())
			r.PeakMapped = max(r.PeakMapped, samples[1].Value.Uint64()-samples[2].Value.Uint64())
		}
	})
	return func() {
		ended.Store(true)
		watcher.Wait()
	}
}
