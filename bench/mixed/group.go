package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// This file is the process that runs one group and its clients.

const (
	clients    = 64
	cacheBytes = 12 << 20
	loadBatch  = 1000
)

// setup is the first request to a group's process. Each further request is an index in rows, and is answered by a result.
type setup struct {
	Dir     string
	OnDisk  bool
	Records int
	Time    time.Duration
}

// result is one measurement of a row.
type result struct{ Calls, Beside sample }

type sample struct{ PerSecond, MedianMillis, P99Millis float64 }

type group struct {
	setup
	nodes          []*node.Node
	disks          []*slowDisk
	inserted, paid atomic.Int64
}

// serve answers requests until the end of its input. It then checks that each member has each update once.
func serve(ctx context.Context, in io.Reader, out io.Writer) error {
	requests, answers, g := json.NewDecoder(in), json.NewEncoder(out), &group{}
	if err := requests.Decode(&g.setup); err != nil {
		return err
	}
	err := g.start(ctx)
	for last := (result{}); err == nil; {
		var row int
		if err = cmp.Or(answers.Encode(last), requests.Decode(&row)); err == nil {
			last, err = g.measure(ctx, rows[row])
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	for _, n := range g.nodes {
		if sum, err := report.Do(ctx, n, struct{}{}); err != nil || int64(sum) != g.paid.Load() {
			return cmp.Or(err, fmt.Errorf("a member has %d of %d updates", sum, g.paid.Load()))
		}
	}
	return nil
}

func (g *group) start(ctx context.Context) error {
	network := transport.NewNetwork(1)
	peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	for _, p := range peers {
		o := node.Options{ID: p.ID, Peers: peers, Dir: filepath.Join(g.Dir, string(p.ID)), Transport: network.Transport(p.Addr),
			StateMachine: app.NewMachine(), Logger: slog.New(slog.DiscardHandler)}
		if g.OnDisk {
			disk := &slowDisk{FS: vfs.Default, cached: map[block]bool{}}
			g.disks = append(g.disks, disk)
			o.State = pebblestate.New(pebblestate.Cache(cacheBytes)).(interface {
				WithFS(vfs.FS) node.StateStorage
			}).WithFS(disk)
		}
		n, err := node.Start(o)
		if err != nil {
			return err
		}
		g.nodes = append(g.nodes, n)
	}
	for i := 0; i < g.Records; i += loadBatch {
		if _, err := insert.Do(ctx, g.nodes[0], numbers{i, min(g.Records, i+loadBatch)}, typed.Key(strconv.Itoa(i))); err != nil {
			return err
		}
	}
	for _, n := range g.nodes {
		if err := g.get(ctx, n); err != nil {
			return err
		}
		if _, err := n.Snapshot(ctx); err != nil {
			return err
		}
	}
	return nil
}

// call makes one request through a member.
type call func(*group, context.Context, *node.Node) error

func (g *group) update(ctx context.Context, n *node.Node) error {
	g.paid.Add(1)
	_, err := pay.Do(ctx, n, rand.N(g.Records))
	return err
}

func (g *group) insert(ctx context.Context, n *node.Node) error {
	number := g.Records + int(g.inserted.Add(1))
	_, err := insert.Do(ctx, n, numbers{number, number + 1})
	return err
}

func (g *group) get(ctx context.Context, n *node.Node) error {
	_, err := get.Do(ctx, n, rand.N(g.Records))
	return err
}

func (g *group) page(ctx context.Context, n *node.Node) error {
	_, err := page.Do(ctx, n, rand.N(customers))
	return err
}

// report runs on the leader, where it would hold up the writes through all members.
func (g *group) report(ctx context.Context, _ *node.Node) error {
	leader := slices.IndexFunc(g.nodes, func(n *node.Node) bool { return n.Status().Role == node.Leader })
	if leader < 0 {
		return errors.New("the group has lost its leader")
	}
	_, err := report.Do(ctx, g.nodes[leader], struct{}{})
	return err
}

func (g *group) measure(ctx context.Context, r row) (measured result, err error) {
	for _, d := range g.disks {
		d.isSlow.Store(r.state == slow)
		defer d.isSlow.Store(false)
	}
	var readers sync.WaitGroup
	var readErr error
	readers.Go(func() { measured.Beside, readErr = g.repeat(ctx, r.readers, r.read) })
	measured.Calls, err = g.repeat(ctx, clients, r.call)
	readers.Wait()
	return measured, cmp.Or(err, readErr)
}

// repeat spreads clients over the members. Each repeats the call until the time is up, or the call fails.
func (g *group) repeat(ctx context.Context, clients int, f call) (sample, error) {
	millis, errs, first := make([][]float64, clients), make([]error, clients), time.Now()
	var running sync.WaitGroup
	for c := range clients {
		running.Go(func() {
			for begun := first; begun.Sub(first) < g.Time && errs[c] == nil; begun = time.Now() {
				errs[c] = f(g, ctx, g.nodes[c%len(g.nodes)])
				millis[c] = append(millis[c], time.Since(begun).Seconds()*1000)
			}
		})
	}
	running.Wait()
	took, all := time.Since(first), slices.Concat(millis...)
	if len(all) == 0 {
		return sample{}, nil
	}
	slices.Sort(all)
	return sample{float64(len(all)) / took.Seconds(), all[len(all)/2], all[len(all)*99/100]}, cmp.Or(errs...)
}
