package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// step is a phase of a measurement. All Hosts finish one before the next begins.
type step string

const (
	listen  step = "listen"
	start   step = "start"
	warmUp  step = "warm up"
	stall   step = "stall"
	offer   step = "offer commands"
	resume  step = "resume"
	confirm step = "confirm the recovery"
)

// patience ends a step that does not finish.
const patience = 5 * time.Minute

// request is the input of a child process for one step.
type request struct {
	Step  step
	Load  load
	Host  int
	Dir   string
	Addrs []string
	// Part is what stalls on this Host, or empty.
	Part string
}

// report is the output of a child process after each step.
type report struct {
	Addr string
	// Applied counts the commands of this Host that have succeeded during the stall.
	Applied int
	// Held is the live heap at the end of the stall. Peak is the most that a collection has found, also during the recovery.
	Held, Peak uint64
}

// host is the state of a child process.
type host struct {
	report
	gates   map[string]*gate
	link    *tcptransport.Transport
	members []*node.Node
	peak    atomic.Uint64
}

// runHost answers requests until its input ends. It does not stop the Host, because the data is thrown away.
func runHost(in io.Reader, out io.Writer) error {
	h := &host{gates: map[string]*gate{}}
	for _, part := range parts {
		h.gates[part] = &gate{}
	}
	go func() {
		for range time.Tick(5 * time.Millisecond) {
			h.peak.Store(max(h.peak.Load(), liveHeap()))
		}
	}()
	for requests := json.NewDecoder(in); requests.More(); {
		var r request
		if err := requests.Decode(&r); err != nil {
			return err
		}
		if err := h.do(r); err != nil {
			return fmt.Errorf("host %d: %w", r.Host, err)
		}
		h.Peak = max(h.peak.Load(), h.Held)
		if err := json.NewEncoder(out).Encode(h.report); err != nil {
			return err
		}
	}
	return nil
}

func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func (h *host) do(r request) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	switch {
	case r.Step == listen:
		return h.listen()
	case r.Step == start:
		return h.start(r)
	case r.Step == warmUp:
		return errors.Join(h.awaitLeaders(ctx), h.writeToAll(ctx))
	case r.Step == stall && r.Part != "":
		h.gates[r.Part].Lock()
	case r.Step == offer:
		h.offer(r.Load)
		runtime.GC()
		h.Held = liveHeap()
	case r.Step == resume && r.Part != "":
		h.gates[r.Part].Unlock()
	case r.Step == confirm:
		return h.writeToAll(ctx)
	}
	return nil
}

func (h *host) listen() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	links := h.gates["links"]
	h.Addr = l.Addr().String()
	h.link, err = tcptransport.Listen(h.Addr, tcptransport.WithListener(gatedListener{l, links}), tcptransport.WithDialer(links.dial),
		tcptransport.WithLogger(h.logger()))
	return err
}

func (h *host) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(gatedOutput{h.gates["logger"]}, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (h *host) start(r request) error {
	var peers []raft.Peer
	for i, addr := range r.Addrs {
		peers = append(peers, raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i)), Addr: addr, Priority: hosts - i})
	}
	dir := filepath.Join(r.Dir, string(peers[r.Host].ID))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	vfs.Attach(dir, gatedDisk{h.gates["disk"]})
	shared, err := node.NewHost(node.HostOptions{
		ID: peers[r.Host].ID, Dir: dir, Transport: h.link, Logger: h.logger(), MaxGroups: r.Load.Groups, ElectionTimeout: r.Load.ElectionTimeout,
	})
	if err != nil {
		return err
	}
	for g := range r.Load.Groups {
		n, err := shared.Start(node.Options{
			Group: raft.GroupID(fmt.Sprint("g", g)), Peers: peers, Bootstrap: node.BootstrapIfEmpty, StateMachine: gatedMachine{h.gates["machines"]},
		})
		if err != nil {
			return err
		}
		h.members = append(h.members, n)
	}
	return nil
}

// awaitLeaders waits until the first Host leads every group.
func (h *host) awaitLeaders(ctx context.Context) error {
	for g, n := range h.members {
		for n.Status().Leader.ID != "n0" {
			select {
			case <-time.After(10 * time.Millisecond):
			case <-ctx.Done():
				return fmt.Errorf("the first Host does not lead group %d: %w", g, ctx.Err())
			}
		}
	}
	return nil
}

// writeToAll has each member apply one more command, which shows that the member has caught up.
func (h *host) writeToAll(ctx context.Context) error {
	return testbed.ForEachConcurrently(len(h.members), 100, func(g int) error {
		for {
			_, err := h.members[g].Apply(ctx, nil)
			if err == nil {
				return nil
			}
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
				return fmt.Errorf("group %d takes no command: %w", g, err)
			}
		}
	})
}

// offer submits one command to each group in each round, whatever becomes of the earlier ones.
func (h *host) offer(l load) {
	var applied atomic.Int64
	command := make([]byte, l.Bytes)
	for range l.Rounds {
		var open atomic.Int64
		open.Store(int64(len(h.members)))
		// A round that has only refusals waits too, or the load would end before the stall has had its effect.
		succeeded := make(chan struct{})
		for _, n := range h.members {
			n.Submit(command, func(_ node.Result, err error) {
				if err != nil {
					return
				}
				applied.Add(1)
				if open.Add(-1) == 0 {
					close(succeeded)
				}
			})
		}
		select {
		case <-succeeded:
		case <-time.After(l.Pause):
		}
	}
	h.Applied = int(applied.Load())
}
