package typed_test

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// crew is a group whose messages may take time, so that commands are in flight. Its members have the numbers 0, 1, ...,
// and the IDs n1, n2, .... Unlike package rafttest, it does not wrap the state machines, so they can be on disk.
type crew struct {
	t     *testing.T
	net   *transport.Network
	peers []raft.Peer
	dirs  []string
	nodes []*node.Node
	links []transport.Transport
	// lag is how far the wall clock that a member reports is behind the real one.
	lag []time.Duration
	// machine makes the state machine of the next member that starts.
	machine func() fsm.StateMachine
	// A member that has a disk keeps its Maps there.
	disks map[int]*kvtest.Disk
	// logs, if it is set, replaces the logs in the members' directories. A snapshot then compacts the whole log.
	logs []*logmanager.Segments
}

func newCrew(t *testing.T, members int, roundTrip time.Duration) *crew {
	g := &crew{t: t, net: transport.NewNetwork(1), nodes: make([]*node.Node, members),
		links: make([]transport.Transport, members), lag: make([]time.Duration, members), disks: map[int]*kvtest.Disk{}}
	for i := range members {
		id := fmt.Sprint("n", i+1)
		g.peers, g.dirs = append(g.peers, raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"}), append(g.dirs, t.TempDir())
		t.Cleanup(func() { g.stop(i) })
	}
	for _, p := range g.peers {
		for _, q := range g.peers {
			g.net.SetLink(p.Addr, q.Addr, transport.Link{DelayMin: roundTrip / 2, DelayMax: roundTrip * 3 / 5})
		}
	}
	return g
}

func startCrew(t *testing.T, machine func() fsm.StateMachine, roundTrip time.Duration) *crew {
	g := newCrew(t, 3, roundTrip)
	g.start(machine, 0, 1, 2)
	g.lead(0)
	return g
}

// startOnDisk starts a crew in which the given members have a disk. Member 0 leads.
func startOnDisk(t *testing.T, p program, members int, onDisk ...int) *crew {
	g := newCrew(t, members, 0)
	for _, i := range onDisk {
		g.disks[i] = &kvtest.Disk{}
	}
	for i, peer := range g.peers {
		// The log stays open, because opening it again would bring compacted entries back.
		g.logs = append(g.logs, must(logmanager.OpenMemory(logmanager.SegmentOptions{Peer: peer.ID})))
		t.Cleanup(func() {
			g.stop(i)
			require.NoError(t, g.logs[i].Close())
		})
		g.start(p.NewMachine, i)
	}
	g.lead(0)
	return g
}

// options returns the options for the next start of a member that is not running.
func (g *crew) options(i int) node.Options {
	if g.links[i] == nil {
		g.links[i] = lateClock{g.net.Transport(g.peers[i].Addr), g.lag[i]}
	}
	o := node.Options{ID: g.peers[i].ID, Dir: g.dirs[i], Peers: g.peers, Transport: g.links[i], StateMachine: g.machine(),
		Bootstrap: node.BootstrapIfEmpty, Logger: slog.New(slog.DiscardHandler)}
	if typed, ok := o.StateMachine.(interface{ TypedVersion() uint32 }); ok {
		o.Version = typed.TypedVersion()
	}
	if disk := g.disks[i]; disk != nil {
		o.State = disk
	}
	if g.logs != nil {
		o.Store, o.Snapshot = g.logs[i], node.SnapshotPolicy{TrailingEntries: -1, Keep: 1}
	}
	return o
}

// start starts or restarts members with the given program.
func (g *crew) start(machine func() fsm.StateMachine, members ...int) {
	g.machine = machine
	for _, i := range members {
		g.restart(i)
	}
}

func (g *crew) restart(i int) *node.Node {
	g.stop(i)
	g.nodes[i] = must(node.Start(g.options(i)))
	return g.nodes[i]
}

func (g *crew) stop(i int) {
	if n := g.nodes[i]; n != nil {
		require.NoError(g.t, n.Stop(context.Background()))
	}
	if link := g.links[i]; link != nil {
		require.NoError(g.t, link.Close())
	}
	g.nodes[i], g.links[i] = nil, nil
}

// lead waits until the members have recorded their schemas, and makes one of them the leader.
func (g *crew) lead(i int) {
	must(g.nodes[i].Read(g.t.Context()))
	time.Sleep(3 * time.Second)
	must(g.nodes[i].TransferLeadership(g.t.Context(), g.peers[i].ID))
	time.Sleep(time.Second)
}

// compact makes all members take a snapshot, and so drop their logs.
func (g *crew) compact() {
	for _, n := range g.nodes {
		must(n.Read(g.t.Context()))
		must(n.Snapshot(g.t.Context()))
	}
	time.Sleep(time.Second)
	for _, n := range g.nodes {
		require.Greater(g.t, n.Status().First, raft.Index(1))
	}
}

func (g *crew) requireSameStates() {
	g.t.Helper()
	for _, n := range g.nodes {
		ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
		defer cancel()
		must(n.Read(ctx))
	}
	require.Len(g.t, must(g.nodes[0].Verify(g.t.Context())).Agreed, len(g.peers))
}

func (g *crew) requireSound() {
	g.t.Helper()
	time.Sleep(5 * time.Second)
	for _, n := range g.nodes {
		require.NoError(g.t, n.Err())
	}
	g.requireSameStates()
}

// lateClock sets back the wall clock in a member's replies. The members of a test share one clock, so this is the only
// way to make them disagree.
type lateClock struct {
	transport.Transport
	lag time.Duration
}

func (c lateClock) Send(to string, messages []raft.Message) {
	messages = slices.Clone(messages)
	for i, m := range messages {
		body := reflect.New(reflect.TypeOf(m.Body).Elem())
		body.Elem().Set(reflect.ValueOf(m.Body).Elem())
		if wall := body.Elem().FieldByName("Wall"); wall.IsValid() && wall.Uint() != 0 {
			wall.SetUint(wall.Uint() - uint64(c.lag))
			messages[i].Body = body.Interface().(raft.Body)
		}
	}
	c.Transport.Send(to, messages)
}
